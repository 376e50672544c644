using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Firewall;

/// <summary>A container cannot take over addresses that are not its own, and only a network's members get its names.</summary>
public sealed class ContainerIsolationTests : IDisposable
{
    private const string Resolver = "169.254.53.53";

    // Every way of saying "ADDRESS is at my MAC", plain and behind up to three tags of VLAN 0.
    private const string Claim = """
        import socket, struct, sys
        address, own = sys.argv[1:3]
        link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
        link.bind(('eth0', 0))
        mac = link.getsockname()[4]
        def icmp6(source, body):
            addresses = socket.inet_pton(socket.AF_INET6, source) + socket.inet_pton(socket.AF_INET6, 'ff02::1')
            summed = addresses + struct.pack('!2I', len(body), 58) + body
            checksum = 0xffff - sum(struct.unpack(f'!{len(summed) // 2}H', summed)) % 0xffff
            header = b'\x86\xdd\x60\0\0\0' + struct.pack('!H2B', len(body), 58, 255) + addresses
            return header + body[:2] + struct.pack('!H', checksum) + body[4:]
        if ':' in address:
            advertisement = b'\x88\0\0\0\x20\0\0\0' + socket.inet_pton(socket.AF_INET6, address) + b'\2\1' + mac
            solicitation = b'\x87\0\0\0\0\0\0\0' + socket.inet_pton(socket.AF_INET6, sys.argv[3]) + b'\1\1' + mac
            router = b'\x86\0\0\0\x40\x08\2\0' + bytes(8)
            packets = [icmp6(own, advertisement), icmp6(address, advertisement), icmp6(address, solicitation), icmp6('fe80::99', router)]
        else:
            packets = [b'\x08\x06\0\1\x08\0\6\4\0' + kind + (mac + socket.inet_aton(address)) * 2 for kind in (b'\1', b'\2')]
        for packet in packets:
            for tags in range(4):
                link.send(b'\xff' * 6 + mac + b'\x81\0\0\0' * tags + packet)
        """;

    private readonly Cluster _cluster = Cluster.Start(2, 4, "agent.resync: 3600");
    private readonly Reach _reach = new();

    public ContainerIsolationTests() => Node.CreateNetwork("app", 10);

    private ClusterNode Node => _cluster.Nodes[0];

    public void Dispose()
    {
        _reach.Dispose();
        _cluster.Dispose();
    }

    [Fact]
    public void A_container_cannot_claim_or_send_from_what_the_registry_gave_to_another()
    {
        var (stray, client) = (_cluster.Attach("stray", Node, "app"), _cluster.Attach("client", Node, "app"));
        // These come later, as changes to the filter.
        Node.Cli("service", "create", "--network", "app", "--port", "80", "web");
        var (near, far) = (_cluster.Attach("near", Node, "app"), _cluster.Attach("far", _cluster.Nodes[1], "app"));
        var service = Node.CliJson("service", "inspect", "web")[0]!;
        string[] vips = [(string)service["vip4"]!, (string)service["vip6"]!];
        string[] owned = ["10.10.0.1", "fd00:10::1", near.Address!, near.Address6!, far.Address!, far.Address6!];
        _reach.Listen(client.Netns);
        var mac = MacOf(stray.Netns);
        Sh(client.Netns, "sysctl -qw net.ipv6.conf.eth0.accept_ra=2");
        string[] addresses = [.. owned, .. vips, "10.10.0.200", "fd00:10::200"];
        foreach (var address in addresses)
            Sh(client.Netns, $"ip neigh replace {address} dev eth0 lladdr 02:00:00:00:00:99 nud stale");

        foreach (var address in addresses)
            Commands.AsRootIn(stray.Netns, "python3", "-c", Claim, address, stray.Address6!, client.Address6!).Succeeded();

        var taken = Sh(client.Netns, "ip neigh").Split('\n').Where(line => line.Contains(mac)).Select(line => line.Split(' ')[0]);
        Assert.Equal(["10.10.0.200", "fd00:10::200"], taken.Intersect(addresses).Order());
        Assert.Equal("", Sh(client.Netns, "ip -6 route show proto ra"));

        Probe As(string source) => Probe.Forged(source, stray.Netns, source, source.Contains(':') ? client.Address6! : client.Address!);
        Probe[] own = [As(stray.Address!), As(stray.Address6!)];
        Sh(stray.Netns, $"ip neigh replace {client.Address} dev eth0 lladdr {MacOf(client.Netns)}");
        Sh(stray.Netns, $"ip neigh replace {client.Address6} dev eth0 lladdr {MacOf(client.Netns)}");
        _reach.AssertOnly(own, owned.Select(As));

        // A change of the MAC deletes the neighbours. The daemon would put the MAC back.
        Node.Stop();
        Sh(stray.Netns, $"ip link set eth0 address {MacOf(near.Netns)}");
        Sh(stray.Netns, $"ip neigh replace {client.Address} dev eth0 lladdr {MacOf(client.Netns)}");
        _reach.AssertOnly([], own[0], As("10.10.0.200"));
    }

    [Fact]
    public void A_container_routes_other_addresses_and_may_use_one_that_was_freed()
    {
        var (router, client) = (_cluster.Attach("router", Node, "app"), _cluster.Attach("client", _cluster.Nodes[1], "app"));
        var behind = _cluster.AddContainer("behind", Node).Netns;
        Sh(router.Netns, $"""
            ip link add vpn up type veth peer name eth0 netns {behind}
            ip addr add 100.64.0.1/24 dev vpn; ip addr add fd00:64::1/64 dev vpn nodad
            sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
            """);
        Sh(behind, """
            ip link set eth0 up; ip addr add 100.64.0.2/24 dev eth0; ip addr add fd00:64::2/64 dev eth0 nodad
            ip route add default via 100.64.0.1; ip route add default via fd00:64::1
            """);
        Sh(client.Netns, $"ip route add 100.64.0.0/24 via {router.Address}; ip route add fd00:64::/64 via {router.Address6}");
        foreach (var address in new[] { "100.64.0.2", "fd00:64::2" })
            client.Exec("ping", "-c1", "-W10", address).Succeeded();

        // And for its neighbours, out of the link that their packets came in by.
        Sh(router.Netns, "sysctl -qw net.ipv4.conf.{all,eth0}.send_redirects=0");
        Sh(client.Netns, $"ip route add 198.51.100.1 via {router.Address}; ip route add 2001:db8:51::1 via {router.Address6}");
        _reach.Listen(_cluster.Outside).AssertOnly(
            [Probe.To("routed4", client.Netns, "198.51.100.1"), Probe.To("routed6", client.Netns, "2001:db8:51::1")]);

        var gone = _cluster.Attach("gone", _cluster.Nodes[1], "app");
        var probe = Probe.Forged("freed", router.Netns, gone.Address!, client.Address!);
        _reach.Listen(client.Netns).AssertOnly([], probe);
        gone.Remove();
        _reach.Until(probe);
    }

    [Fact]
    public void Names_of_a_network_are_answered_to_its_members_and_the_host_only()
    {
        Node.CreateNetwork("other", 11);
        var (db, stranger) = (_cluster.Attach("db", Node, "app"), _cluster.Attach("stranger", Node, "other"));
        var (bridged, both) = (OnHostBridge("bridged", 2), OnHostBridge("both", 3));
        both.Attach("app");
        Sh(_cluster.Outside, $"ip route add {Resolver} via {Node.Address}; ip route add fd6f:7665:726c:53::53 via {Node.Address6}");
        Sh(_cluster.Outside, $"ip route add 10.10.0.0/24 via {Node.Address}");
        string Ask(string netns, string question, string server = Resolver) =>
            Commands.In(netns, "dig", ["+short", "+tries=1", "+time=1", $"@{server}", .. question.Split(' ')]) is { Code: 0 } answer
                ? answer.Text
                : "timeout";
        Wait.Until("the bridge may ask", () => Ask(bridged.Netns, "localhost") == "127.0.0.1");

        foreach (var question in new[] { "db", "db.app +tcp", "db.app.overlay.internal", $"-x {db.Address}" })
        {
            foreach (var netns in new[] { Node.Netns, both.Netns })
                Assert.Matches($"^({db.Address}|db\\.app\\..*)$", Ask(netns, question));
            foreach (var netns in new[] { stranger.Netns, bridged.Netns })
                Assert.Matches("^(timeout)?$", Ask(netns, question));
        }
        Assert.Equal("", Ask(both.Netns, "stranger.other.overlay.internal"));
        Assert.Equal("timeout", Ask(stranger.Netns, "db", "10.10.0.1"));
        foreach (var server in new[] { Resolver, "fd6f:7665:726c:53::53", "10.10.0.1" })
            Assert.Equal("timeout", Ask(_cluster.Outside, "localhost", server));
    }

    /// <summary>A container whose default route leads to a bridge of the host.</summary>
    private Container OnHostBridge(string name, int number)
    {
        var container = _cluster.AddContainer(name, Node);
        Sh(Node.Netns, $"""
            ip link add cni0 up type bridge 2>/dev/null && ip addr add 10.88.0.1/24 dev cni0
            ip link add v{number} master cni0 up type veth peer name eth0 netns {container.Netns}
            """);
        Sh(container.Netns, $"ip link set eth0 up; ip addr add 10.88.0.{number}/24 dev eth0; ip route add default via 10.88.0.1");
        return container;
    }
}
