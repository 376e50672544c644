using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.ClusterTests.Versions;

/// <summary>The present daemon, started on copies of what earlier releases stored, shows every object as they showed it.</summary>
public sealed class ReleasedStateTests : IDisposable
{
    private const int Manager = 1, Worker = 2, Peer = 4;

    // Namespaces and BPF pins are named after node ids, which are fixed in the stored data: one test at a time on a machine.
    private readonly FileStream _lock = Lock("/run/overlaynet-released-state.lock");

    public void Dispose() => _lock.Dispose();

    [Theory]
    [MemberData(nameof(Releases.Each), MemberType = typeof(Releases))]
    public void A_manager_shows_every_stored_object(string release)
    {
        using var data = new ReleasedData(release);
        using var cluster = Cluster.Lay(Manager);

        var manager = Start(cluster, Manager, data, "manager");

        Assert.Equal([], Differences(data, "manager", manager));
    }

    [Theory]
    [MemberData(nameof(Releases.Each), MemberType = typeof(Releases))]
    public void A_worker_without_a_manager_shows_every_stored_object(string release)
    {
        using var data = new ReleasedData(release);
        using var cluster = Cluster.Lay(Worker);

        var worker = Start(cluster, Worker, data, "worker");
        // Its containers do not exist here, and it notices that.
        Wait.Until("the worker has withdrawn its endpoints",
            () => worker.Log.Contains("its network namespace no longer exists", StringComparison.Ordinal), seen: () => worker.Log);

        Assert.Equal([], Differences(data, "manager", worker));
    }

    [Fact]
    public void A_changed_value_is_noticed()
    {
        using var data = new ReleasedData(Releases.OfA08996e);
        using var cluster = Cluster.Lay(Worker);
        data.Replace("worker/snapshot.json", "\"weight\":5", "\"weight\":6");

        var worker = Start(cluster, Worker, data, "worker");

        Assert.Equal(["service 8a3373562fc1/backends/1/weight: 6 instead of 5"], Differences(data, "manager", worker));
    }

    [Fact]
    public void A_manager_of_a08996e_keeps_its_tunnel_key_its_applied_file_and_its_peer()
    {
        using var data = new ReleasedData(Releases.OfA08996e);
        using var cluster = Cluster.Lay(Peer);

        var manager = Start(cluster, Manager, data, "manager");

        // The stored key is the node's second; a newly made one would be its first.
        Wait.Until("the tunnel has the stored key",
            () => manager.TryCli("tunnel", "ls", "--json") is { Output.Length: > 0 } tunnel
                && (int?)JsonNode.Parse(tunnel.Output)!["generation"] == 2,
            seen: () => manager.TryCli("tunnel", "ls", "--json").ToString());
        Assert.Empty(Directory.GetFiles(manager.State, "*.damaged-*"));

        Wait.Until("the registry answers", () => manager.TryCli("token", "ls").Code == 0);
        string[] dryRun = ["apply", "--dry-run", "--prune", "-f", data.File("shop.yaml")];
        Assert.Contains("nothing", manager.Cli(dryRun).Output, StringComparison.OrdinalIgnoreCase);
        data.Replace("shop.yaml", "  basket: {network: shop, endpoint-mode: dnsrr}", "");
        Assert.Contains("basket", manager.TryCli(dryRun).Output, StringComparison.Ordinal);

        Start(cluster, Peer, data, "peer");
        CommandResult PeerServices() => manager.TryCli("service", "ls", "--dc", "dc2");
        Wait.Until("the peer accepts the stored secret", () => PeerServices().Output.Contains("billing", StringComparison.Ordinal),
            seen: () => PeerServices().ToString());
    }

    [Fact]
    public void A_worker_of_10d5ecc1_continues_its_managers_timeline_and_reports_what_it_did_offline()
    {
        using var data = new ReleasedData(Releases.Of10d5ecc1);
        using var cluster = Cluster.Lay(Worker);
        var manager = Start(cluster, Manager, data, "manager");
        static long Incarnation(string state) => (long)JsonNode.Parse(File.ReadAllText($"{state}/snapshot.json"))!["incarnation"]!;
        Wait.Until("the registry has the container", () => manager.TryCli("endpoint", "inspect", "job2").Code == 0);

        var worker = Start(cluster, Worker, data, "offline");

        Wait.Until("the journal is committed", () => manager.TryCli("endpoint", "ls") is { Code: 0 } listed
            && !listed.Output.Contains("job2", StringComparison.Ordinal) && Directory.GetFiles($"{worker.State}/changes").Length == 0,
            seen: () => worker.Log);
        manager.Stop();
        // A manager that took the worker's history for another one would have begun a new incarnation.
        Assert.Equal(Incarnation(data.File("manager")), Incarnation(manager.State));
        Assert.Empty(Directory.GetFiles(worker.State, "*.damaged-*", SearchOption.AllDirectories));
    }

    [Theory]
    [InlineData(Releases.Of6af670d, "sqlite")]
    [InlineData(Releases.Of6af670d, "etcd")]
    [InlineData(Releases.OfA08996e, "sqlite")]
    [InlineData(Releases.OfA08996e, "etcd")]
    [InlineData(Releases.Of10d5ecc1, "sqlite")]
    [InlineData(Releases.Of10d5ecc1, "etcd")]
    public void A_backup_restores_every_object_on_a_new_machine(string release, string engine)
    {
        using var data = new ReleasedData(release);
        using var cluster = Cluster.Lay(Manager);
        var node = Start(cluster, Manager, data, state: null);
        var state = data.StateOfBackup(engine);
        // A backup has no private tunnel key: the machine that restores it makes its own.
        data.Expected[state]!["node"]!.AsObject().Single(one => (string?)one.Value!["name"] == node.Name)
            .Value!.AsObject().Remove("tunnel");

        node.Cli("restore", "--name", node.Name, "--address", node.Address, data.File($"{engine}.backup"));

        Assert.Equal([], Differences(data, state, node));
    }

    private static FileStream Lock(string path)
    {
        FileStream? file = null;
        Wait.Until($"no other test run holds {path}", () =>
        {
            try
            {
                file = new FileStream(path, FileMode.OpenOrCreate, FileAccess.Write, FileShare.None);
                return true;
            }
            catch (IOException)
            {
                return false;
            }
        }, TimeSpan.FromMinutes(5));
        return file!;
    }

    /// <summary>Starts a node with the release's configuration and a copy of one of its state directories (null: an empty one).</summary>
    private static ClusterNode Start(Cluster cluster, int index, ReleasedData data, string? state)
    {
        var node = cluster.Nodes[index - 1];
        if (state is not null)
            Commands.Run("cp", "-a", data.File($"{state}/."), node.State).Succeeded();
        File.WriteAllText($"{node.Directory}/config.yaml", File.ReadAllText(data.File("config.yaml"))
            .Replace("@DIR@", node.Directory, StringComparison.Ordinal)
            .Replace("name: node1\n", $"name: {node.Name}\n", StringComparison.Ordinal)
            .Replace("address: 192.0.2.1\n", $"address: {node.Address}\n", StringComparison.Ordinal));
        node.Start();
        return node;
    }

    private static List<string> Differences(ReleasedData data, string state, ClusterNode node)
    {
        var isManager = node.Index == Manager;
        CommandResult Consul(string path) => Commands.In(node.Netns, "curl", "-sSf", "-m", "10", $"http://127.0.0.1:8500/v1/{path}");
        Wait.Until($"{node.Name} serves its objects",
            () => node.TryCli(isManager ? "token" : "node", "ls").Code == 0 && Consul("catalog/services").Code == 0, seen: () => node.Log);

        var found = new JsonObject();
        foreach (var kind in ReleasedData.KindsWithId)
        {
            var listed = ReleasedData.By("id", node.CliJson(kind, "ls"));
            // 'vip ls' already prints whole objects.
            found[kind] = kind == "vip" ? listed : ReleasedData.By("id", node.CliJson([kind, "inspect", .. listed.Select(one => one.Key)]));
        }
        // Exit code 1 with the list: the peer is unreachable.
        found["peer"] = ReleasedData.By("name", JsonNode.Parse(node.TryCli("peer", "ls", "--json").Output)!);
        found["consul"] = data.ConsulInstances(service => JsonNode.Parse(Consul($"catalog/service/{service}").Succeeded().Output)!);
        if (!isManager)
            return [.. data.Differences(state, found, ReleasedData.ManagersOnly)];

        found["ca"] = new JsonObject { ["ca"] = node.CliJson("ca", "show") };
        found["token"] = ReleasedData.By("id", node.CliJson("token", "ls"));
        // The daemon runs on the real clock, and may drop a token that has expired since it was stored.
        var expired = data.Expected[state]!["token"]!.AsObject()
            .Where(token => (DateTimeOffset?)token.Value!["expiresAt"] < DateTimeOffset.UtcNow).Select(token => token.Key).ToList();
        foreach (var id in expired)
        {
            data.Expected[state]!["token"]!.AsObject().Remove(id);
            found["token"]!.AsObject().Remove(id);
        }
        return [.. data.Differences(state, found)];
    }
}
