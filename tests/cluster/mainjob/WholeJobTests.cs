using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.MainJob;

/// <summary>
/// The main job from end to end, on one cluster of three managers. The README's test command runs it, so it needs few packages and
/// tolerates programs that are still being JIT-compiled.
/// </summary>
public sealed class WholeJobTests(WholeJobTests.ThreeManagers world) : IClassFixture<WholeJobTests.ThreeManagers>
{
    private static readonly string[] BackendNames = ["web1", "web2"];

    private ClusterNode Manager => world.Cluster.Nodes[0];

    [Fact]
    public void Containers_on_different_nodes_reach_each_other_through_the_overlay() => Assert.All(world.Backends,
        backend => Assert.Equal([$"{backend.Name} {world.Client.Address}"], world.Client.Ask($"http://{backend.Address}/", 1)));

    [Fact]
    public void DNS_resolves_a_service_to_its_VIP_and_its_tasks_to_the_backends()
    {
        Assert.Contains($"Address: {world.Vip}\n", world.Client.Exec("nslookup", "web").Succeeded().Output, StringComparison.Ordinal);
        Assert.Equal(world.Backends.Select(backend => backend.Address).Order(),
            world.Client.Exec("dig", "+short", "tasks.web").Lines.Order());
    }

    [Fact]
    public void A_service_VIP_balances_over_the_backends_which_see_the_client() =>
        Assert.Equal(BackendNames.Select(name => $"{name} {world.Client.Address}"), world.Client.Ask("http://web/", 40).Distinct().Order());

    [Fact]
    public void A_published_port_answers_on_every_node()
    {
        Manager.Cli("service", "update", "--port", "8080:80", "web");

        foreach (var node in world.Cluster.Nodes)
        {
            Wait.Until($"both backends answer at {node.Name}", () => BackendNames.SequenceEqual(
                Commands.In(world.Cluster.Outside, "curl", "-s", "-m", "5", "-H", "Connection: close",
                    $"http://{node.Address}:8080/?[1-20]").Lines.Select(line => line.Split(' ')[0]).Distinct().Order()));
        }
    }

    [Fact]
    public void A_capture_shows_a_request_at_the_container_and_in_the_tunnel()
    {
        var node = world.Client.Node;
        using var capture = BackgroundProcess.In(node.Netns, Path.Combine(Tree.Out, "overlaynet"), "--socket", node.Socket, "capture",
            "--service", "web").Says("capturing at");

        world.Client.Ask("http://web/", 4);

        Assert.Contains("client  TCP", capture.Says("\"GET /?4 HTTP/1.1\"").Says("VXLAN").End(), StringComparison.Ordinal);
    }

    [Fact]
    public void When_a_manager_dies_its_fenced_floating_VIP_moves_and_the_others_take_writes()
    {
        const string address = "192.0.2.100";
        var (first, second) = (world.Cluster.Nodes[1], world.Cluster.Nodes[2]);
        Manager.Cli("vip", "create", "--mode", "fenced", "--address", $"{address}/24", "--vrid", "51", "--interface", "eth0",
            "--priority", $"{first.Name}=150", "--priority", $"{second.Name}=100", "front");
        UntilOwner(first);

        ManagersCluster.KillManager(first);
        try
        {
            UntilOwner(second);
            Manager.Cli("network", "create", "--subnet", "10.20.0.0/24", "later");
            Assert.Contains("10.20.0.0/24", second.Cli("network", "inspect", "later").Output, StringComparison.Ordinal);
        }
        finally
        {
            first.Start();
            ManagersCluster.UntilVoters(first, 3);
        }

        void UntilOwner(ClusterNode owner) => Wait.Until($"only {owner.Name} has {address}, and answers",
            () => world.Cluster.Nodes.All(node => HasAddress(node) == (node == owner))
                && Commands.In(world.Cluster.Outside, "ping", "-c", "1", "-W", "1", address).Code == 0,
            TimeSpan.FromSeconds(60), () => owner.TryCli("vip", "explain", "front").ToString());

        static bool HasAddress(ClusterNode node) =>
            Commands.Run("ip", "-n", node.Netns, "-brief", "address").Output.Contains($" {address}/", StringComparison.Ordinal);
    }

    /// <summary>The service web has a backend on the first two nodes, and its client is on the third.</summary>
    public sealed class ThreeManagers : IDisposable
    {
        private readonly ManagersCluster _managers = new(workers: 0);

        public ThreeManagers()
        {
            try
            {
                ManagersCluster.UntilVoters(Cluster.Nodes[0], 3);
                Backends = [.. BackendNames.Zip(Cluster.Nodes,
                    (name, node) => Cluster.AddBackend(name, node, ManagersCluster.Network, "web"))];
                Client = Cluster.Attach("client", Cluster.Nodes[2], ManagersCluster.Network);
                Vip = (string)Cluster.Nodes[0].CliJson("service", "inspect", "web")[0]!["vip4"]!;
            }
            catch
            {
                Dispose();
                throw;
            }
        }

        public Cluster Cluster => _managers.Cluster;

        public IReadOnlyList<Container> Backends { get; }

        public Container Client { get; }

        public string Vip { get; }

        public void Dispose() => _managers.Dispose();
    }
}
