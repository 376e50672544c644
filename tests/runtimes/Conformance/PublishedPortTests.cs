using OverlayNet.RuntimeTests.Cni;
using OverlayNet.TestHarness;
using static OverlayNet.RuntimeTests.Conformance.PortWorkload;

namespace OverlayNet.RuntimeTests.Conformance;

/// <summary>A container's own published ports (-p), through the CNI and netavark plugins.</summary>
public sealed class PublishedPortTests(CniCluster world) : IClassFixture<CniCluster>
{
    private const string Client4 = "192.0.2.254", Client6 = "2001:db8:2::fe";

    private ClusterNode Host => world.Cluster.Nodes[1];

    private string Outside => world.Cluster.Outside;

    [Theory]
    [InlineData("netavark")]
    [InlineData("cni")]
    public void A_port_answers_every_kind_of_client_on_its_own_host_until_the_container_goes(string runtime)
    {
        using (var web = Run(runtime, "8080-8081:80-81", "8080:81/udp"))
        {
            Assert.Equal($"{web.Name} 80 {Client4}", Ask(Outside, Host.Address, 8080));
            Assert.Equal($"{web.Name} 81 {Client6}", Ask(Outside, Host.Address6, 8081));
            Assert.Equal($"{web.Name} 81 {Client4}", Ask(Outside, Host.Address, 8080, "udp"));
            Assert.Equal($"{web.Name} 81 {Client6}", Ask(Outside, Host.Address6, 8080, "udp"));
            foreach (var address in (string[])["127.0.0.1", "::1", Host.Address, Host.Address6])
                AssertAnswers(web, Ask(Host.Netns, address, 8080));
            using var neighbour = Run(runtime);
            foreach (var client in (Container[])[web.Container, neighbour.Container])
                Assert.All([Host.Address, Host.Address6], address => AssertAnswers(web, Ask(client.Netns, address, 8080)));

            Assert.Empty(Ask(Outside, world.Manager.Address, 8080));
            Assert.Empty(Ask(Outside, Host.Address, 80));
            Assert.Empty(Ask(Outside, Host.Address, 8081, "udp"));
        }

        Assert.Empty(Ask(Outside, Host.Address, 8080));
        Assert.DoesNotContain("overlaynet-publish", Nft("list tables"), StringComparison.Ordinal);
    }

    [Fact]
    public void A_port_that_is_bound_to_an_address_answers_only_there()
    {
        using var local = Run("netavark", "127.0.0.1:8082:80", "[::1]:8082:80", "127.0.0.1:8083:80", "0.0.0.0:8084:80");
        using var bound = Run("cni", $"{Host.Address}:8082:81");

        AssertAnswers(local, Ask(Host.Netns, "127.0.0.1", 8082));
        AssertAnswers(local, Ask(Host.Netns, "::1", 8082));
        Assert.Equal($"{bound.Name} 81 {Client4}", Ask(Outside, Host.Address, 8082));
        Assert.Empty(Ask(Outside, Host.Address6, 8082));
        Assert.Empty(Ask(Outside, Host.Address, 8083));
        AssertAnswers(local, Ask(Outside, Host.Address, 8084));
        Assert.Empty(Ask(Outside, Host.Address6, 8084));

        // A neighbour that routes a loopback address to the host gets nothing.
        var neighbour = world.Manager.Netns;
        Shell(neighbour, $"sysctl -qw net.ipv4.conf.eth0.route_localnet=1 && ip route add 127.0.0.9 via {Host.Address} table local");
        using var hidden = Run("cni", "127.0.0.9:8085:80");
        AssertAnswers(hidden, Ask(Host.Netns, "127.0.0.9", 8085));
        Assert.Empty(Ask(neighbour, "127.0.0.9", 8085));

        // Nor does a client on another link than that of the address.
        Shell(Host.Netns, "ip link add other up type veth peer name other1 && ip address add 192.0.3.1/32 dev other");
        using (var elsewhere = Run("cni", "192.0.3.1:8086:80"))
        {
            Shell(neighbour, $"ip route add 192.0.3.1 via {Host.Address}");
            AssertAnswers(elsewhere, Ask(hidden.Container.Netns, "192.0.3.1", 8086));
            Assert.Empty(Ask(neighbour, "192.0.3.1", 8086));
        }
        Shell(Host.Netns, "ip link del other");

        local.Dispose();
        AssertAnswers(bound, Ask(Outside, Host.Address, 8082));
    }

    [Theory]
    [InlineData("netavark")]
    [InlineData("cni")]
    public void A_port_that_is_taken_or_cannot_work_is_refused_with_the_reason(string runtime)
    {
        world.Manager.Cli("service", "create", "--network", "app", "--port", "8091:80", "front");
        Wait.Until("the host knows the service", HasRulesForTheService);
        using var first = Run(runtime, "8090:80");
        using var process = BackgroundProcess.In(Host.Netns, "python3", "-c",
            "import socket, time; server = socket.create_server(('127.0.0.1', 8092)); print('bound', flush=True); time.sleep(600)")
            .Says("bound");

        foreach (var (port, reason) in new[]
        {
            ("127.0.0.1:8089-8090:80-81", first.Name), ("8091:80", "front"), ("8092:80", "python3"),
            ("203.0.113.9:8093:80", "cannot listen"),
        })
        {
            using var refused = new PortWorkload(runtime, world.AddContainer(Host).Container, port);
            Assert.Contains(reason, refused.Attach(), StringComparison.Ordinal);
            Assert.Equal("lo", refused.Container.Exec("ls", "/sys/class/net").Text);
        }

        using var beside = Run(runtime, $"{Host.Address}:8092:80", "8090:80/udp");
        AssertAnswers(beside, Ask(Outside, Host.Address, 8092));
        AssertAnswers(first, Ask(Outside, Host.Address, 8090));
        world.Manager.Cli("service", "rm", "front");
        Wait.Until("the service is gone", () => !HasRulesForTheService(), seen: () => Nft("list ruleset"));

        // A whole word without counters, because the hexadecimal digest in a rule's comment may contain these digits.
        bool HasRulesForTheService() => Shell(Host.Netns, "nft --stateless list ruleset | grep -w 8091 || true").Length > 0;
    }

    [Fact]
    public void A_port_that_nerdctl_has_reserved_for_the_container_answers()
    {
        using var reservation = BackgroundProcess.In(Host.Netns, "python3", "-uc",
            "import signal, socket; server = socket.create_server(('', 8094)); print('bound'); signal.pause()").Says("bound");
        using var web = new PortWorkload("cni", world.AddContainer(Host).Container, "8094:80")
        {
            CniArgs = "IgnoreUnknown=1;NERDCTL_CNI_DHCP_HOSTNAME=web",
        };

        Assert.Null(web.Attach());

        AssertAnswers(web, Ask(Outside, Host.Address, 8094));
    }

    [Fact]
    public void A_container_keeps_its_port_when_a_service_publishes_it_later()
    {
        using var web = Run("cni", "8094:81");

        world.Manager.Cli("service", "create", "--network", "app", "--port", "8094:80", "late");

        Wait.Until("status names the conflict", () => Host.TryCli("status").Output.Contains("port 8094", StringComparison.Ordinal));
        Assert.Equal($"{web.Name} 81 {Client4}", Ask(Outside, Host.Address, 8094));
        world.Manager.Cli("service", "rm", "late");
    }

    [Fact]
    public void The_host_reaches_a_container_at_a_port_whose_number_a_service_publishes()
    {
        world.Manager.Cli("service", "create", "--network", "app", "--port", "81:80", "low");
        using var web = Run("cni");

        AssertAnswers(web, Ask(Host.Netns, (string)world.Endpoints()[web.Name]["address4"]!, 81));
        world.Manager.Cli("service", "rm", "low");
    }

    [Fact]
    public void A_container_on_several_networks_sees_the_client_and_an_internal_network_publishes_nothing()
    {
        world.Manager.Cli("network", "create", "--subnet", "10.30.0.0/24", "second");
        using var web = new PortWorkload("netavark", world.AddContainer(Host).Container, "8095:80", "8095:80/udp");
        Assert.Null(web.Attach(CniCluster.Internal));
        Assert.Empty(Ask(Outside, Host.Address, 8095));

        Assert.Null(web.Attach("second"));
        Assert.Null(web.Attach("app"));

        foreach (var protocol in (string[])["tcp", "udp"])
        {
            Assert.Equal($"{web.Name} 80 {Client4}", Ask(Outside, Host.Address, 8095, protocol));
            Assert.Equal($"{web.Name} 80 {Client6}", Ask(Outside, Host.Address6, 8095, protocol));
        }
    }

    [Fact]
    public void A_port_answers_when_the_default_route_belongs_to_another_kind_of_network()
    {
        using var web = new PortWorkload("cni", world.AddContainer(Host).Container, "8096:80", "8096:80/udp");
        Shell(web.Container.Netns, "ip link add other up type veth peer name wire && ip link set wire up && " +
            "ip addr add 203.0.113.2/24 dev other && ip route add default via 203.0.113.1");

        Assert.Null(web.Attach());

        Assert.All(["tcp", "udp"], protocol => AssertAnswers(web, Ask(Outside, Host.Address, 8096, protocol)));
    }

    [Fact]
    public void A_running_UDP_flow_follows_the_port_to_its_next_container()
    {
        using var other = Run("cni", "8098:80/udp");
        Assert.Empty(Ask(Outside, Host.Address, 8097, "udp"));
        for (var round = 0; round < 2; round++)
        {
            using var server = Run("cni", "8097:80/udp");
            AssertAnswers(server, Ask(Outside, Host.Address, 8097, "udp"));
        }
        Assert.Empty(Ask(Outside, Host.Address, 8097, "udp"));
    }

    [Fact]
    public void A_port_survives_the_daemons_restart_and_a_reload_of_the_firewall()
    {
        using var web = Run("netavark", "8099:80", "127.0.0.1:8100:80/udp");
        var saved = Path.Combine(Host.Directory, "ruleset.nft");
        File.WriteAllText(saved, "flush ruleset\n" + Nft("list ruleset"));

        Host.Kill();
        AssertAnswers(web, Ask(Outside, Host.Address, 8099));
        Nft($"-f {saved}");
        AssertAnswers(web, Ask(Outside, Host.Address, 8099));
        Host.Start();
        Wait.Until("the daemon has applied its state", () => (long?)AttachmentCluster.Api(Host, "/v1/status")["appliedRevision"] > 0);
        AssertAnswers(web, Ask(Outside, Host.Address, 8099));

        Nft("flush ruleset");
        Wait.Until("the rules are back", () => Ask(Host.Netns, "127.0.0.1", 8100, "udp").Length > 0,
            seen: () => Shell(Host.Netns, "nft list tables; grep 8100 /proc/net/nf_conntrack || true"));
        AssertAnswers(web, Ask(Outside, Host.Address, 8099));
    }

    [Theory]
    [InlineData("netavark create")]
    [InlineData("netavark setup /run/netns/x")]
    [InlineData("cni")]
    public void A_rootless_runtime_is_refused_with_the_reason(string verb)
    {
        var result = Commands.Run("sh", "-c", "echo '{\"cniVersion\":\"1.0.0\",\"name\":\"app\"}' | setpriv --reuid 65534 --regid 65534 " +
            $"--clear-groups unshare --map-root-user env CNI_COMMAND=ADD OVERLAYNET_SOCKET={Host.Socket} {Tree.Out}/overlaynet {verb}");

        Assert.NotEqual(0, result.Code);
        Assert.Contains("rootless containers cannot join", result.Output, StringComparison.Ordinal);
    }

    private PortWorkload Run(string runtime, params string[] ports)
    {
        var workload = new PortWorkload(runtime, world.AddContainer(Host).Container, ports);
        Assert.Null(workload.Attach());
        return workload;
    }

    private static void AssertAnswers(PortWorkload workload, string answer) =>
        Assert.StartsWith($"{workload.Name} ", answer, StringComparison.Ordinal);

    private static string Shell(string netns, string script) => Commands.AsRootIn(netns, "sh", "-c", script).Succeeded().Output;

    private string Nft(string arguments) => Shell(Host.Netns, $"nft {arguments}");
}
