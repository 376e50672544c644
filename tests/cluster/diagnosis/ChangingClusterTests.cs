using System.Globalization;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Diagnosis;

/// <summary>
/// A healthy cluster in which somebody is at work: containers come and go, backends and nodes are drained, daemons are restarted,
/// a drained node is switched off. At whatever moment <c>overlaynet doctor</c> is run, on whatever node, it finds nothing.
/// </summary>
[Collection(GalleryClusterTests.Name)]
public sealed class ChangingClusterTests(GalleryCluster world)
{
    private const int LongestDelayMs = 1500;

    private static readonly IReadOnlyList<(string What, Action<Fault, Random> Change)> Changes =
    [
        ("a backend comes and goes",
            (f, random) => f.OnHeal(f.World.Cluster.AddBackend("comer", Any(f, random), GalleryCluster.Network, "web").Remove)),
        ("a client comes and goes",
            (f, random) => f.OnHeal(f.World.Cluster.Attach("guest", Any(f, random), GalleryCluster.Network).Remove)),
        ("a container is taken out by command", (f, random) =>
        {
            var node = Any(f, random);
            var leaver = f.World.Cluster.AddBackend("leaver", node, GalleryCluster.Network, "web");
            f.OnHeal(() =>
            {
                node.Cli("detach", "leaver");
                leaver.Remove();
            });
        }),
        ("a backend is drained", (f, random) =>
        {
            var backend = $"web{Cluster.Number(random.Next(3) + 1)}";
            f.World.Manager.Cli("endpoint", "drain", "--detach", backend);
            f.OnHeal(() => f.World.Manager.Cli("endpoint", "activate", backend));
        }),
        ("a node is drained", (f, random) => Drain(f, Any(f, random))),
        ("a daemon is restarted", (f, random) =>
        {
            var node = Any(f, random);
            node.Stop();
            node.Start();
        }),
        ("a daemon is killed and comes back", (f, random) =>
        {
            var node = Any(f, random);
            node.Kill();
            node.Start();
        }),
        ("a network is made and taken away", (f, random) =>
        {
            f.World.Manager.Cli("network", "create", "--subnet", "10.50.0.0/24", "--subnet6", "fd00:50::/64", "passing");
            f.OnHeal(() => f.World.Manager.Cli("network", "rm", "passing"));
            var node = Any(f, random);
            var passenger = f.World.Cluster.Attach("passenger", node, "passing");
            f.OnHeal(() =>
            {
                node.Cli("detach", "passenger");
                passenger.Remove();
            });
        }),
        ("a service with a check is made, grows and goes", (f, random) =>
        {
            f.World.Manager.Cli("service", "create", "--network", GalleryCluster.Network, "--port", "80", "--health", "tcp",
                "--health-interval", "200ms", "shop");
            f.OnHeal(() => f.World.Manager.Cli("service", "rm", "--force", "shop"));
            foreach (var name in new[] { "till1", "till2" })
                f.OnHeal(f.World.Cluster.AddBackend(name, Any(f, random), GalleryCluster.Network, "shop").Remove);
        }),
    ];

    /// <summary>OVERLAYNET_SOAK_RUNS (10) runs, by seeds from OVERLAYNET_SOAK_SEED (1) on.</summary>
    [Fact]
    [Trait("Category", "Soak")]
    public void Nothing_is_found_while_a_cluster_changes()
    {
        var (first, runs) = (Number("OVERLAYNET_SOAK_SEED", 1), Number("OVERLAYNET_SOAK_RUNS", 10));
        foreach (var node in world.Cluster.Nodes)
            GalleryCluster.AwaitHealthy(node);
        var found = new List<string>();
        for (var seed = first; seed < first + runs; seed++)
        {
            var random = new Random(seed);
            if (random.Next(Changes.Count + 1) is var chosen && chosen < Changes.Count)
                Examine(seed, Changes[chosen].What, fault => Changes[chosen].Change(fault, random), random, world.Cluster.Nodes, found);
            else
                Examine(seed, "a drained node is switched off", SwitchOff, random, [.. world.Cluster.Nodes.Take(2)], found);
        }
        Assert.True(found.Count == 0,
            $"{Cluster.Number(found.Count)} findings in {Cluster.Number(runs)} runs:\n{string.Join('\n', found)}");
    }

    /// <summary>Runs the doctor while the change is made, after it, and while it is taken back.</summary>
    private void Examine(int seed, string what, Action<Fault> change, Random random, IReadOnlyList<ClusterNode> nodes, List<string> found)
    {
        Fault? fault = null;
        foreach (var (when, work) in new (string, Action)[] { ("while", () => fault = Fault.Inject(world, change)), ("after", () => { }),
            ("as it ends:", () => fault!.Heal()) })
        {
            var (node, delay) = (nodes[random.Next(nodes.Count)], when == "after" ? 0 : random.Next(LongestDelayMs));
            CommandResult? said = null;
            var doctor = new Thread(() =>
            {
                Thread.Sleep(delay);
                said = GalleryCluster.Doctor(node);
            });
            doctor.Start();
            try
            {
                work();
            }
            finally
            {
                doctor.Join();
            }
            if (GalleryCluster.Findings(said!).Count > 0)
                found.Add(string.Create(CultureInfo.InvariantCulture,
                    $"seed {seed}, {when} {what}, after {delay} ms on {node.Name}: {said!.Output}"));
        }
    }

    private static ClusterNode Any(Fault fault, Random random) => fault.World.Cluster.Nodes[random.Next(3)];

    private static void Drain(Fault fault, ClusterNode node)
    {
        fault.World.Manager.Cli("node", "drain", node.Name);
        fault.OnHeal(() => fault.World.Manager.Cli("node", "activate", node.Name));
    }

    /// <summary>Node 3, with all that runs on it.</summary>
    private static void SwitchOff(Fault fault)
    {
        var node = fault.Node(3);
        Drain(fault, node);
        fault.OnHeal(() => Wait.Until("node 3 is " +
            "back", () => (string?)fault.World.Manager.CliJson("node", "inspect", node.Name)[0]!["state"] == "ready"));
        node.Kill();
        fault.OnHeal(node.Start);
        // The addresses stay, the default routes do not.
        fault.Do(node.Netns, "ip link set eth0 down", "ip link set eth0 up && ip addr replace 2001:db8:2::3/64 dev eth0 nodad && ip " +
            "route replace default via 192.0.2.254 && ip route replace default via 2001:db8:2::fe");
    }

    private static int Number(string variable, int otherwise) =>
        int.TryParse(Environment.GetEnvironmentVariable(variable), NumberStyles.None, CultureInfo.InvariantCulture, out var value)
            ? value
            : otherwise;
}
