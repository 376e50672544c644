using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Firewall;

/// <summary>Forwarding is on for our traffic only, and stays on for whoever else turns it on.</summary>
public sealed class ForwardingTests : IDisposable
{
    private const string All4 = "ipv4/ip_forward", All6 = "ipv6/conf/all/forwarding";
    private readonly Cluster _cluster = Cluster.StartOn(1, HostProfile.PublicNic);
    private readonly Reach _reach = new();
    private Container? _container;

    public ForwardingTests()
    {
        _cluster.RouteNeighboursThrough(Node);
        _reach.Listen(_cluster.Outside, _cluster.Public);
    }

    private ClusterNode Node => _cluster.Nodes[0];

    private Probe[] Inward => [Probe.To("in4", _cluster.Public, "192.0.2.254"), Probe.To("in6", _cluster.Public, "2001:db8:2::fe")];

    private Probe[] Outward => [Probe.To("out4", _cluster.Outside, "198.18.0.1"), Probe.To("out6", _cluster.Outside, "2001:db8:18::1")];

    private Probe[] Egress =>
        [Probe.To("egress4", _container!.Netns, "198.18.0.1"), Probe.To("egress6", _container.Netns, "2001:db8:18::1")];

    public void Dispose()
    {
        _reach.Dispose();
        _cluster.Dispose();
    }

    [Fact]
    public void An_IPv4_network_leaves_IPv6_alone_and_the_last_one_takes_its_sysctls_along()
    {
        string Six() => Sh(Node.Netns, "grep -r . /proc/sys/net/ipv6/conf/{all,default,eth0,eth1} 2>/dev/null || true");
        Wait.Until("the node has its table", () => Settings(Node.Netns).Contains("overlaynet"));
        var (six, before) = (Six(), Settings(Node.Netns));
        Node.Cli("network", "create", "app");
        _container = _cluster.Attach("client", Node, "app");

        _reach.AssertOnly([Egress[0]], [.. Inward, .. Outward]);
        Assert.Equal(six, Six());

        // The original values are kept on disk.
        Node.Kill();
        Node.Start();
        RemoveNetwork();
        Wait.Until("the host is as it was", () => Settings(Node.Netns) == before,
            seen: () => string.Join('\n', Settings(Node.Netns).Split('\n').Except(before.Split('\n'))));
    }

    [Fact]
    public void A_virtual_MAC_changes_arp_ignore_until_its_last_floating_VIP_goes_and_keeps_a_value_set_since()
    {
        string ArpIgnore(string link) => Sysctl(Node.Netns, $"ipv4/conf/{link}/arp_ignore");
        (string Link, string Address)[] vips = [("eth0", "192.0.2.100"), ("eth0", "192.0.2.101"), ("eth1", "203.0.113.100")];
        foreach (var (index, (link, address)) in vips.Index())
            Node.Cli("vip", "create", "--address", $"{address}/24", "--vrid", $"{index + 1}", "--interface", link, "--mode", "vrrp",
                "--macvlan", $"vip{index}");
        int Macvlans() => Sh(Node.Netns, "ip -o link show type macvlan").Split('\n', StringSplitOptions.RemoveEmptyEntries).Length;
        Wait.Until("all are set up", () => Macvlans() == 3 && (ArpIgnore("eth0"), ArpIgnore("eth1")) == ("1", "1"));
        Sh(Node.Netns, "sysctl -qw net.ipv4.conf.eth1.arp_ignore=2");

        Node.Cli("vip", "rm", "vip0");
        Wait.Until("one is gone", () => Macvlans() == 2);
        Assert.Equal("1", ArpIgnore("eth0"));

        Node.Kill();
        Node.Start();
        Node.Cli("leave", "--force");
        Assert.Equal(("0", "2"), (ArpIgnore("eth0"), ArpIgnore("eth1")));
    }

    [Fact]
    public void A_link_that_we_turned_on_just_after_the_operator_did_is_the_operators()
    {
        AddNetwork();
        Sh(Node.Netns, "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv4.conf.{eth0,eth1}.forwarding=2");

        Wait.Until("the value is the operator's", () => Sysctl(Node.Netns, "ipv4/conf/eth1/forwarding") == "1");
        _reach.Until([.. Inward, .. Outward, .. Egress]);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_host_that_routes_on_purpose_goes_on_routing(bool beforeUs)
    {
        const string route = "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1";
        if (beforeUs)
            Sh(Node.Netns, route);
        AddNetwork();
        Sh(Node.Netns, route);

        _reach.Until([.. Inward, .. Outward, .. Egress]);
        Assert.Empty(Node.FirewallFindings());

        Node.Cli("leave", "--force");
        _reach.AssertOnly([.. Inward, .. Outward]);
    }

    [Fact]
    public void A_link_that_routes_by_its_own_setting_keeps_doing_so_and_no_other_does()
    {
        Sh(Node.Netns, "sysctl -qw net.ipv4.conf.eth0.forwarding=1");
        AddNetwork();

        _reach.AssertOnly([Outward[0], .. Egress], [.. Inward, Outward[1]]);
        // The replies, which did not pass before either.
        Assert.NotEqual(0, Commands.In(_cluster.Outside, "ping", "-c1", "-W1", "198.18.0.1").Code);

        Node.Cli("leave", "--force");
        _reach.AssertOnly([Outward[0]], [.. Inward, Outward[1]]);
    }

    [Fact]
    public void The_guard_survives_a_flush_a_reset_of_the_sysctls_and_a_crash_and_covers_new_links()
    {
        AddNetwork();
        var vpn = _cluster.AddContainer("vpn", Node).Netns;
        Sh(Node.Netns, $"""
            ip link add vpn0 up type veth peer name eth0 netns {vpn}
            ip addr add 100.64.0.1/24 dev vpn0; ip addr add fd00:64::1/64 dev vpn0 nodad
            """);
        Sh(vpn, """
            ip link set eth0 up; ip addr add 100.64.0.2/24 dev eth0; ip addr add fd00:64::2/64 dev eth0 nodad
            ip route add default via 100.64.0.1; ip route add default via fd00:64::1
            """);
        Probe[] closed = [.. Inward, .. Outward, Probe.To("vpn4", vpn, "192.0.2.254"), Probe.To("vpn6", vpn, "2001:db8:2::fe")];
        bool Replies(string address) => _container!.Exec("ping", "-c1", "-W1", address).Code == 0;

        foreach (var damage in new[] { "true", "nft flush ruleset", "sysctl -qw net.ipv4.ip_forward={1,0} net.ipv6.conf.all.forwarding=0" })
        {
            Sh(Node.Netns, damage);
            Wait.Until($"egress works after '{damage}'", () => Replies("100.64.0.2") && Replies("fd00:64::2"));
            _reach.AssertOnly(Egress, closed);
        }
        Node.Kill();
        _reach.AssertOnly(Egress, closed);
    }

    [Fact]
    public void Bridged_traffic_of_virtual_machines_is_not_taken_for_routing()
    {
        string[] machines = [_cluster.AddContainer("vm1", Node).Netns, _cluster.AddContainer("vm2", Node).Netns];
        Sh(Node.Netns, """
            sysctl -qw net.bridge.bridge-nf-call-iptables=1 net.bridge.bridge-nf-call-ip6tables=1
            ip link add vmbr0 up type bridge mcast_snooping 0; ip addr add 100.64.0.254/24 dev vmbr0
            """);
        foreach (var (index, netns) in machines.Index())
        {
            Sh(Node.Netns, $"ip link add tap{index} master vmbr0 up type veth peer name eth0 netns {netns}");
            Sh(netns, $"ip link set eth0 up; ip addr add 100.64.0.{index + 1}/24 dev eth0");
            Sh(netns, $"ip addr add fd00:64::{index + 1}/64 dev eth0 nodad");
        }
        Sh(machines[1], "ip addr add 100.64.0.3/24 dev eth0");
        Sh(machines[0], "ip route add 100.64.0.3 via 100.64.0.254");
        _reach.Listen(machines[1]);
        AddNetwork();

        _reach.AssertOnly([Probe.To("bridged4", machines[0], "100.64.0.2"), Probe.To("bridged6", machines[0], "fd00:64::2")],
            Probe.To("routed", machines[0], "100.64.0.3"));
    }

    [Fact]
    public void The_host_keeps_its_default_route_from_router_advertisements()
    {
        const string advertise = """
            python3 -c 'import socket, struct
            s = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
            s.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
            s.sendto(struct.pack("!2BH2BH2I", 134, 0, 0, 64, 0, 600, 0, 0), ("ff02::1", 0, 0, socket.if_nametoindex("eth0")))' || true
            """;
        bool HasRoute() => Sh(Node.Netns, "ip -6 route show default proto ra").Length > 0;
        void Learn() => Wait.Until("the host has learned a route", () => Sh(_cluster.Public, advertise) is not null && HasRoute());
        Sh(Node.Netns, "ip -6 route del default; sysctl -qw net.ipv6.conf.eth1.accept_ra=1");
        Learn();

        AddNetwork();

        Assert.True(HasRoute());
        _reach.AssertOnly(Egress, Inward);
        Assert.Equal("1", Sysctl(Node.Netns, "ipv6/conf/eth1/accept_ra"));
        Sh(Node.Netns, "ip -6 route flush proto ra");
        Learn();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Docker_started_after_us_works_and_closes_its_bridges(bool whileStopped)
    {
        AddNetwork();
        if (whileStopped)
            Node.Stop();
        _cluster.StartDocker(Node);
        var (netns, address) = _cluster.RunDocker(Node, "box", "-p", $"8000:{Probe.Port}");
        var (hidden, hiddenAddress) = _cluster.RunDocker(Node, "hidden");
        _reach.Listen(netns, hidden);
        Probe[] docker =
            [Probe.To("docker's egress", netns, "198.18.0.1"), Probe.To("docker's port", _cluster.Public, "203.0.113.1", 8000)];
        Probe[] closed = [.. Inward, Probe.To("unpublished", _cluster.Public, hiddenAddress),
            Probe.To("from the overlay", _container!.Netns, hiddenAddress), Probe.To("around the port", _container.Netns, address)];

        Assert.Contains("-P FORWARD DROP", Sh(Node.Netns, "iptables -S FORWARD"));
        _reach.AssertOnly(docker, closed);
        if (whileStopped)
            Node.Start();
        _reach.Until(Egress);
        _reach.AssertOnly([.. docker, Probe.To("published from the overlay", _container.Netns, "203.0.113.1", 8000)], closed);

        Node.Cli("leave", "--force");
        _reach.AssertOnly(docker, closed);
        Assert.Equal(("1", "0"), (Sysctl(Node.Netns, All4), Sysctl(Node.Netns, All6)));
    }

    [Fact]
    public void Forwarding_from_before_an_upgrade_is_kept_with_a_warning_until_a_setting_decides()
    {
        AddNetwork();
        Wait.Until("the snapshot is stored", () => File.Exists($"{Node.State}/snapshot.json"));
        Node.Stop();
        // As releases 6af670d and a08996e leave a host.
        File.Delete($"{Node.State}/host-sysctls");
        Sh(Node.Netns, "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1");
        var configuration = File.ReadAllText($"{Node.Directory}/config.yaml");
        void Restart(string setting)
        {
            Node.Stop();
            File.WriteAllText($"{Node.Directory}/config.yaml", $"{configuration}firewall.inheritedForwarding: {setting}\n");
            Node.Start();
        }

        Node.Start();
        Node.Kill();
        Node.Start();
        _reach.Until([.. Inward, .. Egress]);
        var finding = Assert.Single(Node.FirewallFindings());
        Assert.Equal(("warning", "host.forwarding"), ((string?)finding["severity"], (string?)finding["check"]));
        Assert.Contains("firewall.inheritedForwarding", (string?)finding["remedy"]);

        Restart("keep");
        Assert.Empty(Node.FirewallFindings());
        _reach.AssertOnly([.. Inward, .. Egress]);

        Restart("restrict");
        Wait.Until("forwarding is restricted", () => Sysctl(Node.Netns, All6) == "2");
        _reach.AssertOnly(Egress, [.. Inward, .. Outward]);
        Assert.Empty(Node.FirewallFindings());

        // The setting is about the upgrade, not about programs that start later.
        Sh(Node.Netns, "sysctl -qw net.ipv4.ip_forward=1");
        Restart("restrict");
        _reach.Until(Inward[0]);
        Assert.Empty(Node.FirewallFindings());
        Assert.Equal("1", Sysctl(Node.Netns, All4));
    }

    private void AddNetwork()
    {
        Node.CreateNetwork("app", 10);
        _container = _cluster.Attach("client", Node, "app");
    }

    private void RemoveNetwork()
    {
        _container!.Remove();
        Wait.Until("the network is removed", () => Node.TryCli("network", "rm", "app").Code == 0);
    }
}
