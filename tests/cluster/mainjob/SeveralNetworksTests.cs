using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.MainJob;

/// <summary>One node with the dual-stack networks <c>back</c> and <c>front</c>.</summary>
public sealed class TwoNetworksCluster : IDisposable
{
    public TwoNetworksCluster()
    {
        Node.Cli("network", "create", "--subnet", "10.71.0.0/24", "--subnet6", "fd71::/64", "back");
        Node.Cli("network", "create", "--subnet", "10.72.0.0/24", "--subnet6", "fd72::/64", "front");
    }

    public Cluster Cluster { get; } = Cluster.Start(1);

    public ClusterNode Node => Cluster.Nodes[0];

    public void Dispose() => Cluster.Dispose();
}

/// <summary>Routing in a namespace that is on several networks, as <c>attach</c>, CNI and netavark set it up.</summary>
public sealed class SeveralNetworksTests(TwoNetworksCluster world) : IClassFixture<TwoNetworksCluster>
{
    private readonly ClusterNode _node = world.Node;

    [Theory]
    [InlineData("nft", 8081)]
    [InlineData("ebpf", 8082)]
    public void A_backend_sees_the_client_on_a_network_that_does_not_have_its_default_route(string balancer, int port)
    {
        _node.Cli("service", "create", "--network", "front", "--port", $"{port}:80", "--publish-policy", "local", "--balancer", balancer,
            balancer);
        var proxy = world.Cluster.Attach($"{balancer}-1", _node, "back");
        // A link to a network that has the same addresses as the clients.
        Sh(proxy, "ip link add lan type veth peer name lan1; ip link set lan up; ip link set lan1 up; ip addr add 192.0.2.99/24 dev lan");
        proxy.Attach("front", balancer);
        proxy.Serve(80);

        Assert.Equal(["10.71.0.1", "fd71::1"], Gateways(proxy));
        foreach (var (server, client) in new[] { (_node.Address, "192.0.2.254"), ($"[{_node.Address6}]", "2001:db8:2::fe") })
            Assert.Equal($"{proxy.Name} {client}",
                Commands.In(world.Cluster.Outside, "curl", "-sS", "-m", "10", $"http://{server}:{port}/").Succeeded().Text);
    }

    [Fact]
    public void A_UDP_server_on_all_addresses_answers_on_a_network_that_does_not_have_its_default_route()
    {
        _node.Cli("service", "create", "--network", "front", "--port", "8083:80/udp", "datagrams");
        var server = world.Cluster.Attach("datagrams-1", _node, "back");
        server.Attach("front", "datagrams");
        server.Start("python3", "-uc", """
            import socket
            server = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
            server.bind(('::', 80))
            print('listening')
            while True:
                server.sendto(b'answer', server.recvfrom(99)[1])
            """).Says("listening");

        foreach (var address in new[] { _node.Address, _node.Address6 })
            Assert.Equal("answer", Commands.In(world.Cluster.Outside, "bash", "-c",
                $"exec 3<>/dev/udp/{address}/8083; echo >&3; timeout 10 dd status=none count=1 <&3").Text);
    }

    [Fact]
    public void A_trace_to_the_outside_is_judged_by_the_network_that_has_the_default_route()
    {
        _node.Cli("network", "create", "--subnet", "10.73.0.0/24", "--subnet6", "fd73::/64", "guarded");
        _node.Cli("policy", "mode", "--network", "guarded", "--egress", "enforce");
        var (free, jailed) = (world.Cluster.Attach("free", _node, "back"), world.Cluster.Attach("jailed", _node, "guarded"));
        free.Attach("guarded");
        jailed.Attach("back");

        foreach (var outside in new[] { Cluster.OutsideAddress, "2001:db8:2::fe" })
        {
            TraceFrom(free, "guarded", outside).Succeeded();
            Assert.Matches("FAULT policy +guarded: denied", TraceFrom(jailed, "back", outside).Output);
        }

        CommandResult TraceFrom(Container container, string network, string target) => Commands.AsRootIn(_node.Netns,
            Path.Combine(Tree.Out, "overlaynet"), "--socket", _node.Socket, "trace", "--state", _node.State,
            (string)_node.Get($"/v1/endpoints?network={network}").AsArray().Single(one => (string?)one!["name"] == container.Name)!["id"]!,
            target);
    }

    [Fact]
    public void Detaching_hands_the_default_route_over_and_leaves_no_rules()
    {
        var container = world.Cluster.AddContainer("leaver", _node);
        var untouched = Sh(container, "ip rule; ip -6 rule");
        container.Attach("back");
        container.Attach("front");

        _node.Cli("detach", "--network", "back", "--netns", container.NetnsPath);
        Assert.Equal(["10.72.0.1", "fd72::1"], Gateways(container));
        Assert.DoesNotContain("10.71.", Sh(container, "ip rule"), StringComparison.Ordinal);
        Sh(container, $"ping -c 1 -W 5 {Cluster.OutsideAddress}");

        _node.Cli("detach", "--network", "front", "--netns", container.NetnsPath);
        Assert.Equal(untouched, Sh(container, "ip rule; ip -6 rule"));
    }

    [Fact]
    public void A_bridge_that_is_set_up_later_has_the_default_route_and_our_address_stays_on_our_network()
    {
        var container = world.Cluster.Attach("bridged", _node, "back");
        // With netavark's metric.
        Sh(container, "ip link add pod0 type veth peer name pod1; ip link set pod0 up; ip link set pod1 up; ip addr add 10.88.0.2/24 dev pod0; " +
            "ip route add default via 10.88.0.1 metric 100");

        Assert.Contains("via 10.88.0.1", Sh(container, $"ip route get {Cluster.OutsideAddress}"), StringComparison.Ordinal);
        Sh(container, $"ping -c 1 -W 5 -I {container.Address} {Cluster.OutsideAddress}");
        Wait.Until("one default route is left", () => Gateways(container).SequenceEqual(["10.88.0.1", "fd71::1"]));

        Sh(container, $"ip link del pod0; ping -c 1 -W 5 {Cluster.OutsideAddress}");
    }

    [Fact]
    public void A_router_that_the_container_chooses_is_used()
    {
        var container = world.Cluster.Attach("routed", _node, "back");
        string Route(string to) => Sh(container, $"ip route get {to} from {container.Address}");

        Sh(container, "ip route add 203.0.113.0/24 via 10.71.0.201; ip route replace default via 10.71.0.200");

        Assert.Contains("via 10.71.0.201", Route("203.0.113.5"), StringComparison.Ordinal);
        Wait.Until("the default route is followed", () => Route(Cluster.OutsideAddress).Contains("10.71.0.200", StringComparison.Ordinal));
    }

    private static string Sh(Container container, string script) =>
        Commands.AsRootIn(container.Netns, "sh", "-ec", script).Succeeded().Text;

    private static List<string> Gateways(Container container) =>
        [.. Sh(container, "ip route show default; ip -6 route show default").Split('\n').Select(route => route.Split(' ')[2])];
}
