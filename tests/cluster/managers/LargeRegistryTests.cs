using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>
/// A registry of many small objects and few large ones through everything that moves it: from one manager to three, backed up, restored,
/// recovered. The first manager's daemon is killed on the way, again and again: each time the registry is whole, the old one or the new.
/// </summary>
public sealed class LargeRegistryTests(ITestOutputHelper output)
{
    private static readonly TimeSpan Long = TimeSpan.FromMinutes(10);
    private readonly Stopwatch _watch = Stopwatch.StartNew();

    [Fact]
    [Trait("Category", "Soak")]
    public void A_registry_of_three_megabytes_is_whole_after_every_move_and_every_kill() => Move(megabytes: 3, kills: 2);

    [Fact]
    [Trait("Category", "Soak")]
    public void A_registry_of_fifty_megabytes_is_whole_after_every_move_and_every_kill() => Move(megabytes: 50, kills: 8);

    /// <param name="kills">Moments of each move at which the daemon is killed.</param>
    private void Move(int megabytes, int kills)
    {
        using var world = new ManagersCluster(workers: 1, managers: false);
        var nodes = world.Nodes;
        var first = nodes[0];
        var client = world.Populate(nodes[3]);
        foreach (var node in nodes.Skip(1).Take(2))
            world.Join(node, "worker");
        var file = $"{world.Cluster.Directory}/registry.backup";
        var keys = Fill(first, file, megabytes);
        var content = Content(first, file);
        Say($"{keys} keys more; the backup has {new FileInfo(file).Length >> 20} MB, " +
            $"SQLite {new FileInfo($"{first.State}/registry.db").Length >> 20} MB");
        Wait.Until("the worker has them all", () => Applied(nodes[3]) >= (long)first.Status()["registryRevision"]!, Long);
        var steady = client.AskSteadily("http://web/");

        // One manager to two: the conversion to etcd begins anew after each kill, since the other one goes on asking for its place.
        first.Cli("node", "promote", "node2");
        for (var kill = 0; kill < kills && !File.Exists($"{first.State}/store.json"); kill++)
        {
            var begun = kill;
            Wait.Until("the conversion begins",
                () => Count(first, "SQLite to etcd: starting") > begun || File.Exists($"{first.State}/store.json"), Long);
            KillAfter(first, 0.3 * (kill + 1));
            Assert.Equal(content, Content(first, file));
        }
        ManagersCluster.UntilVoters(first, 2, Long);
        Say($"two managers, the registry is in etcd: {Figures(first)}");
        first.Cli("node", "promote", "node3");
        ManagersCluster.UntilVoters(first, 3, Long);
        Assert.Equal(content, Content(nodes[2], file));
        Say($"three managers: {Figures(first)}");

        // What is written after the backup is in the registry before a restore and not after it: nothing between the two is allowed.
        first.Cli("service", "create", "--network", ManagersCluster.Network, "--endpoint-mode", "dnsrr", "later");
        var whole = Content(first, $"{file}.later");
        var took = Stopwatch.StartNew();
        Run(first, "restore", "--force", file);
        var restored = took.Elapsed;
        ManagersCluster.UntilVoters(first, 3, Long);
        Say($"restored in {restored.TotalSeconds:0.0} s, three managers again {(took.Elapsed - restored).TotalSeconds:0.0} s " +
            $"later: {Figures(first)}");
        Assert.Equal(content, Content(nodes[1], $"{file}.now"));
        for (var kill = 1; kill <= kills; kill++)
        {
            using (var restore = BackgroundProcess.InHost(Path.Combine(Tree.Out, "overlaynet"), "--socket", first.Socket, "restore",
                "--force", kill % 2 == 0 ? file : $"{file}.later"))
                KillAfter(first, restored.TotalSeconds * kill / (kills + 1));
            ManagersCluster.UntilVoters(first, 3, Long);
            var now = Content(first, $"{file}.now");
            Assert.True(now == content || now == whole, $"neither the old registry nor the new one after kill {Cluster.Number(kill)}");
        }
        Say($"killed {Cluster.Number(kills)} times while it restored, whole each time");

        // The others are lost; what one has is enough.
        var last = Content(first, $"{file}.now");
        ManagersCluster.KillManager(nodes[1]);
        ManagersCluster.KillManager(nodes[2]);
        Wait.Until("the majority is missed", () => !(bool)ManagersCluster.Managers(first)["writable"]!);
        using (BackgroundProcess.InHost(Path.Combine(Tree.Out, "overlaynet"), "--socket", first.Socket, "recover", "--destroyed", "node2",
            "node3"))
            KillAfter(first, restored.TotalSeconds / 2);
        took.Restart();
        var recovery = TryRun(first, "recover", "--destroyed", "node2", "node3");
        Assert.True(recovery.Code == 0 || recovery.Error.Contains("majority", StringComparison.Ordinal), recovery.ToString());
        Say($"recovered in {took.Elapsed.TotalSeconds:0.0} s: {Figures(first)}");
        Assert.Equal(last, Content(first, $"{file}.now"));
        nodes[1].Start();
        nodes[2].Start();
        ManagersCluster.UntilVoters(first, 3, Long);
        Say("the others are back");
        Assert.Equal(last, Content(nodes[2], $"{file}.now"));

        var fared = steady.Finish();
        Assert.True(fared.Failed == 0, string.Join('\n', fared.Errors));
        Say($"{fared.Ok} requests by name and VIP meanwhile, none failed, the slowest took {fared.SlowestMs:0} ms");
    }

    /// <summary>
    /// Fills the registry through a backup that has more in it: a third of the bytes in objects as large as a request may make them, a
    /// third in middling ones, a third in small ones.
    /// </summary>
    private static int Fill(ClusterNode node, string file, int megabytes)
    {
        node.Cli("service", "create", "--network", ManagersCluster.Network, "--endpoint-mode", "dnsrr", "model");
        node.Cli("backup", "--output", file);
        var backup = BackupFile.Load(file);
        var (model, record) = backup.Content.Where(put => put.Key.StartsWith("service/", StringComparison.Ordinal))
            .Select(put => (put.Key["service/".Length..], JsonNode.Parse(put.Value.Span)!))
            .First(service => (string)service.Item2["name"]! == "model");
        var index = backup.Content.First(
            put => put.Key.StartsWith("idx/service-name/", StringComparison.Ordinal)
                && put.Key.EndsWith("/model", StringComparison.Ordinal));
        var more = new List<Put>();
        foreach (var (kind, size) in new[] { ("large", 900_000), ("middling", 40_000), ("small", 1_000) })
        {
            for (var i = 0; i < megabytes * 1_000_000 / 3 / size; i++)
            {
                var (id, name) = ($"{kind}{i:d8}", $"{kind}{i}");
                record["id"] = id;
                record["name"] = name;
                record["labels"] = new JsonObject(Enumerable.Range(0, (size / 4000) + 1).Select(label =>
                    KeyValuePair.Create($"k{label}", (JsonNode?)new string((char)('a' + (i % 26)), Math.Min(size - 400, 4000)))));
                more.Add(new Put($"service/{id}", Encoding.UTF8.GetBytes(record.ToJsonString())));
                more.Add(new Put(index.Key[..^"model".Length] + name,
                    Encoding.ASCII.GetBytes(Encoding.ASCII.GetString(index.Value.Span).Replace(model, id, StringComparison.Ordinal))));
            }
        }
        (backup with { Content = [.. backup.Content, .. more] }).Save(file);
        Run(node, "restore", "--force", file);
        return more.Count;
    }

    /// <summary>What people have put into the registry, as one digest, read through a backup.</summary>
    private static string Content(ClusterNode node, string file)
    {
        Wait.Until("a backup can be made", () => TryRun(node, "backup", "--output", file).Code == 0, Long,
            () => TryRun(node, "backup", "--output", file).ToString());
        using var digest = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        foreach (var put in BackupFile.Load(file).Content.Where(
            put => put.Key.StartsWith("service/", StringComparison.Ordinal) || put.Key.StartsWith("network/", StringComparison.Ordinal)))
        {
            digest.AppendData(Encoding.ASCII.GetBytes(put.Key));
            digest.AppendData(put.Value.Span);
        }
        return Convert.ToHexString(digest.GetHashAndReset());
    }

    private static void Run(ClusterNode node, params IEnumerable<string> arguments) => TryRun(node, arguments).Succeeded();

    /// <summary>For what takes its time with a large registry.</summary>
    private static CommandResult TryRun(ClusterNode node, params IEnumerable<string> arguments) =>
        Commands.Run(Long, Path.Combine(Tree.Out, "overlaynet"), ["--socket", node.Socket, .. arguments]);

    private static void KillAfter(ClusterNode node, double seconds)
    {
        // The moment is the test's input: what is being done then is different each time.
        Thread.Sleep(TimeSpan.FromSeconds(seconds));
        node.Kill();
        node.Start();
    }

    private static long Applied(ClusterNode node) => (long)node.Status()["appliedRevision"]!;

    private static int Count(ClusterNode node, string text) => node.Log.Split(text).Length - 1;

    private static string Figures(ClusterNode node)
    {
        var data = Directory.EnumerateFiles(node.State, "db", SearchOption.AllDirectories).Sum(path => new FileInfo(path).Length);
        return $"etcd has {data >> 20} MB on disk and {RegistryScale.Rss(ManagersCluster.EtcdPid(node))} MB in memory, the " +
            $"daemon {RegistryScale.Rss(node.Pid)} MB";
    }

    private void Say(string what) => output.WriteLine($"{_watch.Elapsed.TotalSeconds,6:0.0} s  {what}");
}
