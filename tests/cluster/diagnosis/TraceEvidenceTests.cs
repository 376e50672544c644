using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Diagnosis;

/// <summary>What <c>trace</c> learns from the kernels on its probe's path, and from the request that it sends.</summary>
[Collection(GalleryClusterTests.Name)]
public sealed class TraceEvidenceTests(GalleryCluster world)
{
    [Theory]
    [InlineData("198.51.100.1")]
    [InlineData("198.51.100.1:53")]
    [InlineData("2001:db8:51::1")]
    public void Egress_is_followed_to_the_uplink(string target) => AssertTrace(0, @"seen: client1 .*> app/egress .*> eth0 ", target);

    [Theory]
    [InlineData("198.51.100.1:53", "filter", "forward", "tcp dport 53 drop", @"dropped at hook forward by .*tcp dport 53 drop \[node1\]")]
    [InlineData("2001:db8:51::1", "filter", "forward", "icmpv6 type echo-reply drop", "the reply was dropped at hook forward")]
    [InlineData("198.51.100.1:53", "nat", "prerouting", "tcp dport 53 redirect to 3128", "redirected to .*:3128 .*redirect to :3128")]
    [InlineData("198.51.100.1:53", "nat", "postrouting", "tcp dport 53 snat ip to 192.0.2.77", "translated to 192.0.2.77.*snat ip to")]
    [InlineData("2001:db8:51::1", "filter", "prerouting priority raw", "ip6 daddr 2001:db8:51::1 notrack", "so from NAT.*::1 notrack")]
    public void A_rule_on_the_path_of_egress_is_named(string target, string type, string hook, string rule, string expected) =>
        Fault.During(world, f => f.Chain(1, type, hook, rule), () => AssertTrace(1, $"FAULT kernel .*{expected}", target));

    [Fact]
    public void A_redirect_that_works_is_a_note() => Fault.During(world,
        f => f.Chain(1, "nat", "prerouting", "tcp dport 5353 dnat ip to 198.51.100.1:53"),
        () => AssertTrace(0, "note: the probe was redirected to .*198.51.100.1:53 ", "198.51.100.1:5353"));

    [Fact]
    public void A_probe_that_leaves_the_host_is_reported_with_its_route_and_conntrack_entry() => Fault.During(world, f =>
    {
        f.Do(f.Node(1).Netns, "ip route add default via 192.0.2.254 table 77 && ip rule add pref 77 to 198.51.100.1 lookup 77",
            "ip rule del pref 77; ip route flush table 77");
        f.Switch("tcp dport 443 drop");
    }, () => AssertTrace(1, "last seen leaving node1 .*\n.*table 77, selected by policy rule 77; " +
        "conntrack waits for the reply 198.51.100.1:443 > 192.0.2.1:", "198.51.100.1:443"));

    [Theory]
    [InlineData("web:80", "-4")]
    [InlineData("web:80", "-6")]
    [InlineData("web2:80", "--udp")]
    public void A_rule_in_a_container_on_another_node_is_named(string target, string option) =>
        Fault.During(world, f => f.Rule(world.Backends[1].Netns, "input", "th dport 80 drop"),
            () => AssertTrace(1, @"th dport 80 drop \[container web2 on node2\]\n *remedy: on node2: ip netns exec", target, option));

    [Fact]
    public void A_server_that_never_answers_is_named_if_its_protocol_is_known() => Fault.During(world, f =>
    {
        f.Service("quiet", "--port", "80", "--port", "6379");
        var server = f.Backend("quiet1", "quiet", node: 2);
        FaultSetup.AcceptOnly(server, 80);
        FaultSetup.AcceptOnly(server, 6379);
    }, () =>
    {
        const string ignored = "FAULT endpoint +quiet1: the server accepts connections .* but does not answer";
        AssertTrace(1, ignored, "quiet:80", "-4");
        AssertTrace(1, ignored, "quiet1:6379", "-6", "--send", @"PING\r\n");
        AssertTrace(0, "answered", "quiet:6379", "-4");
        AssertTrace(0, "answered", "quiet:80", "-4", "--send", "");
        AssertTrace(2, "the destination has no port", "quiet1", "--send", "x");
        AssertTrace(2, "cannot be used together", "quiet:80", "--send", "x", "--no-probe");
    });

    [Fact]
    public void Exhausted_ephemeral_ports_are_named() => Fault.During(world, f =>
    {
        const string range = "sysctl -qw net.ipv4.ip_local_port_range";
        f.Do(world.Clients[0].Netns, $"{range}='20000 20003'", $"{range}='32768 60999'");
        f.OnHeal(BackgroundProcess.In(world.Clients[0].Netns, "python3", "-uc", $"""
            import signal, socket
            held = [socket.create_connection(("{world.Backends[0].Address}", 80)) for _ in range(4)]
            print("held")
            signal.pause()
            """).Says("held").Dispose);
    }, () =>
    {
        AssertTrace(1, "used up its ephemeral ports.*\n.*20000-20003", "web1:80", "-4");
        AssertTrace(0, "answered", "web2:80", "-4");
    });

    [Theory]
    [InlineData("vip")]
    [InlineData("dnsrr")]
    public void A_service_that_listens_only_on_IPv4_has_no_fault(string mode) => Fault.During(world, f =>
    {
        f.Service("four", "--port", "80", "--endpoint-mode", mode);
        f.Backend("four1", "four").Start("python3", "-um", "http.server", "-b", "0.0.0.0", "80").Says("Serving");
        Wait.Until("the name has no IPv6 address", () => world.Clients[0].Exec("dig", "+short", "four", "AAAA").Text.Length == 0);
    }, () =>
    {
        AssertTrace(0, "answered", "four:80");
        Assert.Empty(GalleryCluster.Findings(GalleryCluster.Doctor(world.Manager)));
    });

    [Fact]
    public void Exhausted_NAT_ports_are_named() => Fault.During(world, f =>
    {
        f.Chain(1, "nat", "postrouting priority 50", "iifname \"oe*\" tcp dport 53 snat ip to 192.0.2.1:20000");
        f.OnHeal(BackgroundProcess.In(world.Clients[0].Netns, "python3", "-uc",
            "import signal, socket; held = socket.create_connection(('198.51.100.1', 53)); print('held'); signal.pause()")
            .Says("held").Dispose);
    }, () => AssertTrace(1, "source NAT, which has no free port.*\n.*snat ip to 192.0.2.1:20000", "198.51.100.1:53"));

    [Theory]
    [InlineData("ipproto tcp dport 25")]
    [InlineData("uidrange 1000-2000")]
    [InlineData("not to 198.51.100.1")]
    public void A_policy_rule_for_other_packets_is_not_blamed(string selector) => Fault.During(world,
        f => f.Do(world.Clients[0].Netns, $"ip rule add pref 50 {selector} prohibit && ip rule add pref 51 not ipproto udp prohibit",
            "ip rule del pref 50; ip rule del pref 51"),
        () => AssertTrace(1, "(?s)^(?!.*rule 50).*ip rule del pref 51", "198.51.100.1:53"));

    [Fact]
    public void A_rule_that_drops_the_request_after_the_handshake_is_named() =>
        Fault.During(world, f => f.Rule(world.Backends[1].Netns, "input", "tcp dport 80 tcp flags psh drop"),
            () => AssertTrace(1, "web2: .*later packets are dropped\n.*psh drop", "web:80", "-4"));

    [Fact]
    public void A_UDP_trace_to_a_service_with_only_TCP_ports_fails() => AssertTrace(1, "FAULT probe +udp from", "web", "-4", "--udp");

    [Fact]
    public void An_outside_name_is_resolved_with_the_containers_search_list() => Fault.During(world,
        f => f.Overwrite($"/etc/netns/{world.Clients[0].Netns}/resolv.conf",
            "nameserver 10.10.0.1\nsearch outside.example\noptions ndots:5\n"),
        () =>
        {
            AssertTrace(0, "\n198.51.100.1:", "intranet:53", "-4");
            AssertTrace(1, "FAULT resolver .*search domain outside.example", "web.app.overlay.internal:80", "-4");
            AssertTrace(1, "does not resolve.*\n.*evidence: A (REFUSED|SERVFAIL)", "refused.example.", "-4");
        });

    [Theory]
    [InlineData("ip addr flush dev eth0")]
    [InlineData("ip route flush table all; ip -6 route flush table all")]
    [InlineData("sysctl -qw net.ipv6.conf.all.disable_ipv6=1")]
    [InlineData("ip link del eth0")]
    public void A_damaged_container_gives_a_report_and_no_exception(string damage) => Fault.During(world, f =>
    {
        var container = world.Cluster.Attach("damaged", f.Node(2), GalleryCluster.Network);
        f.OnHeal(container.Remove);
        f.Do(container.Netns, damage);
    }, () =>
    {
        var result = world.Cluster.Nodes[1].TryCli("trace", "damaged", "web");

        Assert.True(result.Output.StartsWith("damaged on node2", StringComparison.Ordinal) || result.Code == 2, result.ToString());
        Assert.DoesNotMatch("internal error|could not continue", result.ToString());
    });

    private void AssertTrace(int code, string expected, params string[] arguments)
    {
        var result = world.Manager.TryCli(["trace", "client1", .. arguments]);
        Assert.True(result.Code == code && Regex.IsMatch(result.Output + result.Error, expected), result.ToString());
    }
}
