using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using OverlayNet.Vip;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>Published ports: a client outside, a host, and behind it the network's namespace.</summary>
[Collection(OwnProcess.Name)]
public sealed class PublishedPortsTests : IDisposable
{
    private readonly VipTopology _net = new(4713);
    private readonly TestNamespace _host = new("host");
    private readonly TestNamespace _world = new("world");
    private readonly List<IDisposable> _servers = [];
    private readonly PublishedPorts _ingress;

    public PublishedPortsTests()
    {
        _host.Run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv6.conf.default.accept_dad=0");
        _world.Run("sysctl", "-qw", "net.ipv6.conf.default.accept_dad=0");
        _host.Run("ip", "link", "add", "oe0", "type", "veth", "peer", "name", "up0", "netns", _net.Network.Name);
        _host.Run("ip", "link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns", _world.Name);
        Address(_host, "oe0", "169.254.64.0/31", "fd6f::/127");
        Address(_net.Network, "up0", "169.254.64.1/31", "fd6f::1/127");
        Address(_host, "eth0", "192.0.2.1/24", "2001:db8::1/64");
        Address(_world, "eth0", "192.0.2.2/24", "2001:db8::2/64");
        _net.Network.Run("ip", "route", "add", "default", "via", "169.254.64.0");
        _net.Network.Run("ip", "-6", "route", "add", "default", "via", "fd6f::");
        _ingress = NewIngress();
    }

    public void Dispose()
    {
        foreach (var server in _servers)
            server.Dispose();
        _net.Dispose();
        _world.Dispose();
        _host.Dispose();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_server_on_the_ingress_node_sees_the_client_and_one_elsewhere_the_node(bool v6)
    {
        var (near, far) = (_net.AddContainer("near"), _net.AddContainer("far"));
        far.Attached = false;
        Serve(v6, near, far);
        Apply(Service(near.AsServer(8), far.AsServer(8) with { Local = false }));
        var seen = new Dictionary<string, IPAddress>();
        for (var i = 0; i < 8; i++)
        {
            using var connection = VipTraffic.Connect(_world, Outside(v6), 8080);
            seen[connection.Server] = connection.SeenAs;
        }
        Assert.Equal(IPAddress.Parse(v6 ? "2001:db8::2" : "192.0.2.2"), seen["near"]);
        Assert.Equal(v6 ? _net.NodeAddress6 : _net.NodeAddress4, seen["far"]);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_host_reaches_its_own_published_port_and_weights_hold(bool v6)
    {
        var (a, b) = (_net.AddContainer("a"), _net.AddContainer("b"));
        Serve(v6, a, b);
        Apply(Service(a.AsServer(8), b.AsServer(2)));
        Assert.InRange(VipTraffic.Spread(_host, Outside(v6), 8080, 100)["a"], 75, 85);
    }

    [Fact]
    public void Mode_host_answers_only_where_a_server_is_and_only_with_it()
    {
        var (near, far) = (_net.AddContainer("near"), _net.AddContainer("far"));
        Serve(false, near, far);
        Apply(Service(hostOnly: true, near.AsServer(8), far.AsServer(8) with { Local = false }));
        Assert.Equal(["near"], VipTraffic.Spread(_world, Outside(false), 8080, 10).Keys);
        Apply(Service(hostOnly: true, far.AsServer(8) with { Local = false }));
        Assert.Equal(SocketError.ConnectionRefused,
            Assert.Throws<SocketException>(() => VipTraffic.Connect(_world, Outside(false), 8080)).SocketErrorCode);
    }

    [Fact]
    public void Policy_local_uses_only_servers_of_the_node_and_refuses_without_one()
    {
        var (near, far) = (_net.AddContainer("near"), _net.AddContainer("far"));
        Serve(false, near, far);
        var service = _net.Service([], new VipPort(VipPort.Tcp, 80, 80, Published: 8080, PublishLocalOnly: true));
        Apply(service with { RealServers = [near.AsServer(2), far.AsServer(8) with { Local = false }] });
        using (var connection = VipTraffic.Connect(_world, Outside(false), 8080))
            Assert.Equal(IPAddress.Parse("192.0.2.2"), connection.SeenAs);
        Assert.Equal(["near"], VipTraffic.Spread(_world, Outside(false), 8080, 10).Keys);
        Apply(service with { RealServers = [far.AsServer(8) with { Local = false }] });
        Assert.Equal(SocketError.ConnectionRefused,
            Assert.Throws<SocketException>(() => VipTraffic.Connect(_world, Outside(false), 8080)).SocketErrorCode);
        // It is the service's port all the same: nobody else's server is reached by it.
        Assert.Contains("8080", _host.Run("nft", "list", "ruleset"), StringComparison.Ordinal);
    }

    [Fact]
    public void Without_servers_it_refuses_and_unpublished_it_leaves_nothing()
    {
        var only = _net.AddContainer("only");
        Serve(false, only);
        Apply(Service());
        Assert.Equal(SocketError.ConnectionRefused,
            Assert.Throws<SocketException>(() => VipTraffic.Connect(_world, Outside(false), 8080)).SocketErrorCode);
        var service = Service(only.AsServer(8));
        Apply(service);
        Assert.Empty(Apply(service).Changes);
        Assert.Empty(NewIngress().Apply(_net.Config(service)).Changes);
        Assert.Contains("dnat to", _host.Run("nft", "list", "ruleset"), StringComparison.Ordinal);
        Assert.Contains("dnat to", _net.Network.Run("nft", "list", "ruleset"), StringComparison.Ordinal);
        _host.Run("nft", "flush", "ruleset");
        Assert.NotEmpty(Apply(service).Changes);
        using (VipTraffic.Connect(_world, Outside(false), 8080))
        {
        }
        Apply(service with { Ports = [new VipPort(VipPort.Tcp, 80, 80)] });
        Assert.Equal("", _host.Run("nft", "list", "ruleset"));
        Assert.Equal("", _net.Network.Run("nft", "list", "ruleset"));
    }

    [Fact]
    public void A_saved_copy_of_the_table_is_replaced_although_the_network_has_not_changed()
    {
        var only = _net.AddContainer("only");
        Serve(false, only);
        var service = Service(only.AsServer(8));
        Apply(service with { Ports = [new VipPort(VipPort.Tcp, 80, 80, Published: 9090)] });
        var saved = _host.Run("nft", "list", "ruleset");
        Apply(service);
        Assert.Equal((0, ""), TestNamespace.Execute("nsenter", [$"--net={_host.Path}", "nft", "-f", "-"], $"flush ruleset\n{saved}"));

        var config = _net.Config(service);
        Assert.NotEmpty(_ingress.Apply(config with { Settled = config.Networks.Select(network => network.Vni).ToHashSet() }).Changes);

        Assert.DoesNotContain("9090", _host.Run("nft", "list", "ruleset"), StringComparison.Ordinal);
        using var connection = VipTraffic.Connect(_world, Outside(false), 8080);
        Assert.Equal("only", connection.Server);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    public void A_port_that_passes_to_another_service_stays_closed_while_its_balancer_cannot_be_written(bool v6, bool restart)
    {
        var (old, next) = (_net.AddContainer("old"), _net.AddContainer("next"));
        Serve(v6, old, next);
        var successor = Service(next.AsServer(8)) with { Id = "s2", Name = "successor" };
        var bystander = successor with { Id = "s3", Name = "bystander", Ports = [new VipPort(VipPort.Tcp, 80, 80, Published: 9090)] };
        Apply(Service(old.AsServer(8)) with { AllowFrom = [IPNetwork.Parse("198.51.100.0/24")] }, bystander);
        var ingress = restart ? NewIngress() : _ingress;
        var config = _net.Config(successor, bystander);

        // The balancer's transaction deletes unknown tables with its prefix, which the kernel refuses while a socket owns one.
        using (var owner = Process.Start(new ProcessStartInfo("nsenter", [$"--net={_net.Network.Path}", "nft", "-i"])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
        })!)
        {
            owner.StandardInput.WriteLine("add table ip overlaynet-ingress-owned { flags owner; }");
            Wait.Until("the table exists", () => _net.Network.Run("nft", "list", "tables").Contains("owned", StringComparison.Ordinal));
            for (var attempt = 0; attempt < 2; attempt++)
            {
                Assert.NotEmpty(ingress.Apply(config).Errors);
                Assert.ThrowsAny<OperationCanceledException>(() => Answer(8080));
                Assert.Equal("next", Answer(9090));
            }
            owner.StandardInput.Close();
            owner.WaitForExit();
        }

        Assert.Empty(ingress.Apply(config).Errors);
        Assert.Equal("next", Answer(8080));

        string Answer(int port)
        {
            using var connection = VipTraffic.Connect(_world, Outside(v6), port);
            return connection.Server;
        }
    }

    [Fact]
    public void Udp_is_published_too()
    {
        var only = _net.AddContainer("only");
        _servers.Add(TestServer.Udp(only, IPAddress.Any, 53));
        Apply(_net.Service([], new VipPort(VipPort.Udp, 53, 53, Published: 5300)) with { RealServers = [only.AsServer(1)] });
        Assert.Equal(new IPEndPoint(Outside(false), 5300), VipTraffic.Ask(_world, Outside(false), 5300, connected: true).From);
    }

    [Fact]
    public void A_port_belongs_to_the_server_that_had_it_first_also_after_its_restart_and_a_later_one_is_reported()
    {
        var only = _net.AddContainer("only");
        Serve(false, only);
        var service = Service(only.AsServer(8));
        using (var holder = Listen(Outside(false)))
        {
            var error = Assert.Single(_ingress.Apply(_net.Config(service)).Errors);
            Assert.Equal("web", error.Service);
            Assert.Contains($"tcp port 8080 is held by ", error.Message, StringComparison.Ordinal);
            Assert.Contains($"(pid {Environment.ProcessId})", error.Message, StringComparison.Ordinal);
            using var client = VipTraffic.Socket(_world, AddressFamily.InterNetwork, SocketType.Stream);
            client.Connect(new IPEndPoint(Outside(false), 8080));
            using var accepted = holder.Accept();
        }
        Apply(service);
        // Another program comes too late, also for another process of ours.
        using (BackgroundProcess.In(_host.Name, "python3", "-uc",
            "import signal, socket; server = socket.create_server(('', 8080)); print('listening'); signal.pause()").Says("listening"))
        {
            Assert.All([_ingress, NewIngress()], ingress => Assert.Matches("held by python3.*the service published the port first",
                Assert.Single(ingress.Apply(_net.Config(service)).Errors).Message));
            using var connection = VipTraffic.Connect(_world, Outside(false), 8080);
            Assert.Equal("only", connection.Server);
        }
        using var restarted = Listen(Outside(false));
        Assert.Contains("not published", Assert.Single(_ingress.Apply(_net.Config(service)).Errors).Message, StringComparison.Ordinal);
        using var again = VipTraffic.Socket(_world, AddressFamily.InterNetwork, SocketType.Stream);
        again.Connect(new IPEndPoint(Outside(false), 8080));
        Assert.True(restarted.Poll(TimeSpan.FromSeconds(5), SelectMode.SelectRead));
    }

    [Fact]
    public void A_listener_on_the_loopback_interface_holds_no_published_port()
    {
        var only = _net.AddContainer("only");
        Serve(false, only);
        using (Listen(IPAddress.Loopback))
            Apply(Service(only.AsServer(8)));
        using (VipTraffic.Connect(_world, Outside(false), 8080))
        {
        }
    }

    [Fact]
    public void A_table_without_the_set_of_held_addresses_is_upgraded_without_suspending_its_ports()
    {
        var only = _net.AddContainer("only");
        Serve(false, only);
        var service = Service(only.AsServer(8));
        var port = service.Ports[0] with { On = new IPNetwork(Outside(false), 32) };
        Apply(service with { Ports = [port] });
        // Nor did those releases bind a port to its link.
        _host.Run("sh", "-ec", """
            table='ip overlaynet-publish-test-4713'
            nft delete rule $table prerouting-scoped handle $(nft -a list table $table | sed -n 's/.*jump other-links.*# handle //p')
            nft delete chain $table other-links
            """);
        using var held = new HeldAddresses("test");
        held.Add([Outside(false)]);
        using var upgraded = new PublishedPorts(new IngressHost("test") { Netns = _host.Path }, held, TimeProvider.System);

        var report = upgraded.Apply(_net.Config(service with { Ports = [port with { IsOnFloatingVip = true }] }));

        // A suspended port would have been opened again, which is reported.
        Assert.DoesNotContain(report.Changes, change => change.Where == "host");
        using var connection = VipTraffic.Connect(_world, Outside(false), 8080);
        Assert.Equal("only", connection.Server);
    }

    [Fact]
    public void The_process_that_holds_a_port_is_named()
    {
        using var listener = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        var port = (ushort)((IPEndPoint)listener.LocalEndPoint!).Port;
        var holder = HostSockets.HolderOnThisHost(new PortRange(VipPort.Tcp, IPNetwork.Parse("127.0.0.1/32"), port, 1), []);
        Assert.Equal(Environment.ProcessId, holder?.Process);
        Assert.Contains($"tcp port {port} is held by ", holder!.ToString(), StringComparison.Ordinal);
        listener.Dispose();
        Assert.Null(HostSockets.HolderOnThisHost(new PortRange(VipPort.Tcp, IPNetwork.Parse("127.0.0.1/32"), port, 1), []));
    }

    private PublishedPorts NewIngress() => new(new IngressHost("test") { Netns = _host.Path }, new("test"), TimeProvider.System);

    private Socket Listen(IPAddress address)
    {
        var socket = VipTraffic.Socket(_host, address.AddressFamily, SocketType.Stream);
        socket.Bind(new IPEndPoint(address, 8080));
        socket.Listen();
        return socket;
    }

    private static void Address(TestNamespace netns, string link, string v4, string v6)
    {
        netns.Run("ip", "link", "set", link, "up");
        netns.Run("ip", "addr", "add", v4, "dev", link);
        netns.Run("ip", "addr", "add", v6, "dev", link, "nodad");
    }

    private static IPAddress Outside(bool v6) => IPAddress.Parse(v6 ? "2001:db8::1" : "192.0.2.1");

    private void Serve(bool v6, params VipContainer[] containers)
    {
        foreach (var container in containers)
            _servers.Add(TestServer.Tcp(container, container.Address(v6), 80));
    }

    private VipService Service(params RealServer[] real) => Service(false, real);

    private VipService Service(bool hostOnly, params RealServer[] real) =>
        _net.Service([], new VipPort(VipPort.Tcp, 80, 80, Published: 8080, PublishHostOnly: hostOnly)) with { RealServers = real };

    private OverlayNet.Vip.Balancers.BalancerReport Apply(params VipService[] services)
    {
        var report = _ingress.Apply(_net.Config(services));
        Assert.Empty(report.Errors);
        return report;
    }
}
