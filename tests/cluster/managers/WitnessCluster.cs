using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>
/// Two hosts (node2, node3) on the switch, and node1 on a network of its own behind the outside host. That network has a smaller MTU, and
/// node1 has a route that overlaps <see cref="RoutedSubnet"/>.
/// </summary>
public static class WitnessCluster
{
    public const string WitnessAddress = "203.0.113.1", RoutedSubnet = "10.10.0.0/24";

    /// <summary>node2 is the only manager and node3 a worker; node1's daemon runs, and has not joined.</summary>
    public static Cluster StartPair()
    {
        var cluster = Cluster.Lay(3);
        try
        {
            var (witness, first, second) = (cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]);
            MoveBehindRouter(cluster, witness);
            foreach (var node in cluster.Nodes)
                node.Start();
            first.Cli("init");
            second.Cli("join", "--token", Token(cluster, "worker"), first.Address);
            return cluster;
        }
        catch
        {
            cluster.Dispose();
            throw;
        }
    }

    public static CommandResult JoinWitness(Cluster cluster, string role = "manager") =>
        cluster.Nodes[0].TryCli("join", "--witness", "--token", Token(cluster, role), cluster.Nodes[1].Address);

    private static string Token(Cluster cluster, string role) => cluster.Nodes[1].Cli("token", "show", "--quiet", role).Text;

    private static void MoveBehindRouter(Cluster cluster, ClusterNode node)
    {
        static void Ip(string netns, string command) => Commands.Run("ip", ["-n", netns, .. command.Split(' ')]).Succeeded();
        Ip(node.Netns, "link del eth0");
        Ip(cluster.Outside, $"link add far mtu 1300 up type veth peer name wan0 mtu 1300 netns {node.Netns}");
        Ip(cluster.Outside, "addr add 203.0.113.254/24 dev far");
        Ip(node.Netns, $"addr add {WitnessAddress}/24 dev wan0");
        Ip(node.Netns, "link set wan0 up");
        Ip(node.Netns, "route add default via 203.0.113.254");
        Ip(node.Netns, $"route add {RoutedSubnet} via 203.0.113.254");
        Commands.In(cluster.Outside, "sysctl", "-qw", "net.ipv4.ip_forward=1").Succeeded();
        var config = $"{node.Directory}/config.yaml";
        File.WriteAllText(config, File.ReadAllText(config).Replace(node.Address, WitnessAddress, StringComparison.Ordinal));
    }
}
