using System.Globalization;
using System.Text.Json.Nodes;

namespace OverlayNet.TestHarness.Managers;

/// <summary>What an operator does and sees after an outage.</summary>
public static class Recovery
{
    public const string App = ManagersCluster.Network;
    private const string Run = "run: overlaynet ";

    /// <summary>A node with an older disk waits 30 s for its session, and managers without a majority as long for advice.</summary>
    public static TimeSpan Limit { get; } = TimeSpan.FromSeconds(120);

    /// <summary>node1 is the only manager.</summary>
    public static ManagersCluster OneManager(int workers, string settings = "") => new(workers, settings: settings, count: 1);

    public static string Status(ClusterNode node) => node.Cli("status").Output;

    public static void UntilStatus(ClusterNode node, string text) =>
        Wait.Until($"{node.Name} says '{text}'", () => Status(node).Contains(text, StringComparison.Ordinal), Limit, () => Seen(node));

    /// <summary>The backup of a node's previous store, as its <c>status</c> names it.</summary>
    public static string NamedBackup(ClusterNode node, string occasion) =>
        Assert.Single(Status(node).Split([' ', ';']), word => word.StartsWith($"{node.State}/backups/before-{occasion}-"));

    /// <summary>The changes that a restore lists.</summary>
    public static List<string> Changes(CommandResult restore) => [.. restore.Lines.Where(line => line.StartsWith('-'))];

    public static void RollBack(params ClusterNode[] nodes)
    {
        Array.ForEach(nodes, node => node.PowerOff());
        Array.ForEach(nodes, node => node.RevertDisk());
        Array.ForEach(nodes, node => node.Boot());
    }

    /// <summary>Drops a node's TCP traffic on these ports, until the result is called.</summary>
    public static Action BlockPorts(ClusterNode node, string ports)
    {
        Commands.AsRootIn(node.Netns, "nft", "table inet blocked { chain out { type filter hook output priority 0; oifname lo accept; " +
            $"tcp dport {{ {ports} }} drop; tcp sport {{ {ports} }} drop; }}; }}").Succeeded();
        return () => Commands.AsRootIn(node.Netns, "nft", "delete table inet blocked").Succeeded();
    }

    /// <summary>Sets the clock that a node's daemon has from its next start on.</summary>
    /// <param name="offset">As faketime takes it; null: the real time.</param>
    public static void ShiftClock(ClusterNode node, string? offset)
    {
        var library = Directory.GetDirectories("/usr/lib", "*-linux-gnu").Select(folder => $"{folder}/faketime/libfaketimeMT.so.1");
        File.WriteAllLines($"{node.Directory}/environment",
            offset is null ? [] : [$"LD_PRELOAD={library.First(File.Exists)}", $"FAKETIME={offset}", "DONT_FAKE_MONOTONIC=1"]);
    }

    public static void Reinstall(ClusterNode node)
    {
        node.PowerOff();
        Directory.Delete(node.State, recursive: true);
        node.Boot();
    }

    /// <summary>Waits until <c>status</c> names a command, and runs it once.</summary>
    /// <param name="manager">Where a token comes from.</param>
    public static void Repair(ClusterNode node, string verb, ClusterNode? manager = null)
    {
        string? advice = null;
        Wait.Until($"{node.Name} names '{verb}'",
            () => (advice = Errors(node).Find(error => error.Contains(Run + verb, StringComparison.Ordinal))) is not null,
            Limit, () => Seen(node));
        var role = advice!.Contains("token show manager", StringComparison.Ordinal) ? "manager" : "worker";
        node.Cli(advice.Split(Run)[1].Split(' ').Select(word => word == "TOKEN" ? Token(manager!, role) : word));
    }

    /// <summary>Waits for a divergence, and decides for the managers.</summary>
    public static void Keep(ClusterNode manager)
    {
        UntilStatus(manager, "overlaynet converge --keep");
        manager.Cli("converge", "--keep");
    }

    /// <summary>Waits until a node reports a divergence, and decides for its copy.</summary>
    public static void Take(ClusterNode manager, ClusterNode node)
    {
        Wait.Until($"{node.Name} has diverged", () => manager.TryCli("converge", "--take", node.Name, "--dry-run").Code == 0, Limit,
            () => $"{Seen(manager)}\n{Seen(node)}");
        manager.Cli("converge", "--take", node.Name);
    }

    public static string Token(ClusterNode manager, string role = "worker") => manager.Cli("token", "show", "--quiet", role).Text;

    /// <summary>Until a new change has reached every node, their registries are equal, and none reports an error.</summary>
    public static void Converge(ClusterNode manager, IEnumerable<ClusterNode> nodes)
    {
        var mark = Guid.NewGuid().ToString("N");
        Wait.Until("the cluster has converged", () =>
        {
            if (manager.TryGet($"/v1/nodes/{manager.Name}")?.ToJsonString().Contains(mark, StringComparison.Ordinal) is true)
                return nodes.Select(Registry).Distinct().ToList() is [var only] && only.Contains(mark, StringComparison.Ordinal)
                    && nodes.All(node => Errors(node).Count == 0);
            // A change before a rollback is noticed would be a divergence of its own.
            if (nodes.Append(manager).Select(Registry).Distinct().Count() == 1)
                manager.TryCli("node", "update", "--label-add", $"mark={mark}", manager.Name);
            return false;
        }, Limit, () => string.Join('\n', nodes.Select(Seen)));
    }

    public static void RotateAuthority(ClusterNode manager, IEnumerable<ClusterNode> nodes)
    {
        manager.Cli("ca", "rotate");
        Wait.Until("only the new CA is trusted",
            () => manager.TryCli("ca", "show").Output.Contains("No CA rotation", StringComparison.Ordinal)
            && nodes.All(node => File.ReadAllText($"{node.State}/identity/ca.pem").Split("BEGIN").Length == 2), Limit);
        Converge(manager, nodes);
    }

    public static void UntilExpired(params ClusterNode[] nodes) => Wait.Until("the certificates have expired", () => nodes.All(
        node => Commands.Run("openssl", "x509", "-checkend", "0", "-in", $"{node.State}/identity/node.pem").Code == 1), Limit);

    public static void UntilAnswered(Container client, string name) =>
        Wait.Until($"{name} answers {client.Name}", () => client.Exec("curl", "-s", "-m", "2", $"http://{name}/").Code == 0);

    /// <summary>Over TCP, which the kernel does not answer.</summary>
    public static void UntilDaemonAnswersDns(Container client) => Wait.Until("the daemon answers queries", () =>
        client.Exec("dig", "+tcp", "+short", "+time=1", "+tries=1", "@10.10.0.1", "web") is { Code: 0, Output.Length: > 0 });

    public static SteadyClient Traffic(Container client, string name)
    {
        UntilAnswered(client, name);
        return client.AskSteadily($"http://{name}/");
    }

    public static void AssertUninterrupted(SteadyClient traffic)
    {
        var result = traffic.Finish();
        Assert.True(result is { Ok: > 0, Failed: 0, HeldError: null }, $"{result}\n{string.Join('\n', result.Errors)}");
    }

    public static double Metric(ClusterNode node, string name)
    {
        using var api = new NodeApi(node);
        var line = api.GetText("/metrics").Split('\n').Single(line => line.StartsWith(name + " ", StringComparison.Ordinal));
        return double.Parse(line.Split(' ')[1], CultureInfo.InvariantCulture);
    }

    public static long Generation(ClusterNode node) => (long?)JsonNode.Parse(Registry(node))!["incarnation"] ?? 0;

    private static string Registry(ClusterNode node)
    {
        var file = $"{node.State}/snapshot.json";
        var saved = JsonNode.Parse(File.Exists(file) ? File.ReadAllText(file) : "{}")!.AsObject();
        // A whole snapshot can have the revision of a lease renewal, and has no digest.
        saved.Remove("revision");
        saved.Remove("history");
        foreach (var kind in ((string[])["services", "endpoints"]).Where(saved.ContainsKey))
            saved[kind] = string.Concat(saved[kind]!.AsArray().Select(one => one!.ToJsonString()).Order(StringComparer.Ordinal));
        return saved.ToJsonString();
    }

    private static List<string> Errors(ClusterNode node) =>
    [
        .. node.Status()["parts"]!.AsArray().Where(part => !(bool)part!["ok"]! && (string)part["name"]! != "dns")
            .Select(part => (string?)part!["lastError"] ?? ""),
    ];

    private static string Seen(ClusterNode node) =>
        $"{node.Name}: {string.Join('\n', Errors(node).Concat(File.ReadLines(node.LogFile).TakeLast(8)))}";
}
