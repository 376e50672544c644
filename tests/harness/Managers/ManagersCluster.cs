using System.Globalization;
using System.Text.Json.Nodes;

namespace OverlayNet.TestHarness.Managers;

/// <summary>Nodes of which the first three (or as many as are asked for) become managers, with a service, backends and clients on
/// top.</summary>
public sealed class ManagersCluster : IDisposable
{
    public const string Network = "app";

    /// <param name="workers">Nodes after the three managers.</param>
    /// <param name="settings">Further lines of every daemon's configuration.</param>
    /// <param name="count">How many managers.</param>
    public ManagersCluster(int workers = 1, bool managers = true, string settings = "", int count = 3)
    {
        Cluster = Cluster.Lay(count + workers);
        try
        {
            foreach (var node in Cluster.Nodes)
            {
                File.AppendAllText($"{node.Directory}/config.yaml", settings);
                node.Start();
            }
            Nodes[0].Cli("init", "--address", Nodes[0].Address, "--name", "node1");
            foreach (var node in managers ? Nodes.Take(count).Skip(1) : [])
                Join(node, "manager");
            foreach (var node in Nodes.Skip(count))
                Join(node, "worker");
            Nodes[0].Cli("network", "create", "--subnet", "10.10.0.0/24", Network);
            Nodes[0].Cli("service", "create", "--network", Network, "--port", "80", "web");
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public Cluster Cluster { get; }

    public IReadOnlyList<ClusterNode> Nodes => Cluster.Nodes;

    /// <summary>A backend and a client on a node.</summary>
    public Container Populate(ClusterNode node)
    {
        Cluster.AddBackend($"web{Cluster.Number(node.Index)}", node, Network, "web");
        return Cluster.Attach($"client{Cluster.Number(node.Index)}", node, Network);
    }

    public void Join(ClusterNode node, string role) => node.Cli("join", "--token", Nodes[0].Cli("token", "show", "--quiet", role).Text,
        "--address", node.Address, "--name", node.Name, Nodes[0].Address);

    /// <summary>What a manager says of the managers.</summary>
    public static JsonNode Managers(ClusterNode node) => node.Get("/v1/managers");

    /// <param name="timeout">Null: a minute.</param>
    public static void UntilVoters(ClusterNode node, int voters, TimeSpan? timeout = null) => Wait.Until(
        $"{node.Name} sees {Cluster.Number(voters)} voters that answer",
        () => node.TryGet("/v1/managers") is { } report
            && (int)report["voters"]! == voters && (int)report["reachable"]! == voters && (bool)report["writable"]!,
        timeout ?? TimeSpan.FromSeconds(60), () => node.TryCli("node", "ls").ToString());

    public int Leader() => Nodes.ToList().FindIndex(
        n => n.Name == (string?)Managers(Nodes[0])["managers"]!.AsArray().FirstOrDefault(m => (bool)m!["leader"]!)?["name"]);

    public static int EtcdPid(ClusterNode node) =>
        int.Parse(File.ReadAllText($"{node.State}/etcd.pid").Split(' ')[0], CultureInfo.InvariantCulture);

    /// <summary>The machine's end, as far as the registry goes: its daemon and its etcd are killed.</summary>
    public static void KillManager(ClusterNode node)
    {
        // The daemon first: it would start another etcd.
        node.Kill();
        Signal(EtcdPid(node), "KILL");
    }

    /// <summary>Nothing comes in or goes out of a node on the underlay.</summary>
    /// <returns>What ends it.</returns>
    public static Action CutOff(ClusterNode node)
    {
        Commands.In(node.Netns, "nft", "add table inet cut; add chain inet cut in { type filter hook input priority -300; }; add chain " +
            "inet cut out { type filter hook output priority -300; }; add rule inet cut in iifname eth0 drop; add rule inet cut out " +
                "oifname eth0 drop").Succeeded();
        return () => Commands.In(node.Netns, "nft", "delete", "table", "inet", "cut").Succeeded();
    }

    public static void Signal(int pid, string signal) => Commands.Run("kill", $"-{signal}", Cluster.Number(pid));

    public void Dispose() => Cluster.Dispose();
}
