using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Diagnosis;

/// <summary>Faults that no simulation of the rules finds. One run of <c>doctor</c> has to name the node, the hook and the cause.</summary>
[Collection(Alone.Name)]
public sealed class KernelEvidenceTests(GalleryCluster world) : IClassFixture<GalleryCluster>
{
    private const string Esp = "proto udp dport 4789";

    // What doctor on node1 reports, as "severity check object: message; evidence; remedy".
    private static readonly Dictionary<string, (Action<Fault> Inject, string Finding)> Faults = new()
    {
        ["a mark makes another node drop VXLAN"] = (
            f => f.Chain(2, "filter", "input", "udp dport 4789 meta mark set 7; meta mark 7 drop"),
            @"error vxlan.path app to node2.*hook input by .*meta mark 0x0+7 drop \[node2\]; .*on node2: nft delete rule inet site"),
        ["an iptables extension drops VXLAN"] = (
            f => f.Iptables(2, "iptables-nft", "INPUT -p udp --dport 4789 -m length --length 1:2000 -j DROP"),
            @"error vxlan.path app to node2.*--length 1:2000 -j DROP \[node2\]"),
        ["an extension of iptables-legacy drops VXLAN"] = (
            f => f.Iptables(2, "iptables-legacy", "INPUT -p udp --dport 4789 -m length --length 1:2000 -j DROP"),
            "error vxlan.path app to node2.*on node2: iptables-legacy -t filter -D INPUT .*--length 1:2000"),
        ["an IPsec policy without keys"] = (
            f => f.Do(f.Node(1).Netns, $"ip xfrm policy add src 192.0.2.1 dst 192.0.2.2 {Esp} dir out tmpl proto esp mode transport",
                "ip xfrm policy flush"),
            @"error vxlan.path app to node2.*XfrmOutNoStates\) \[node1\].*ip xfrm policy delete src 192.0.2.1/32"),
        ["another node demands IPsec"] = (
            f => f.Do(f.Node(2).Netns, $"ip xfrm policy add src 192.0.2.1 dst 192.0.2.2 {Esp} dir in tmpl proto esp mode transport",
                "ip xfrm policy flush"),
            @"error vxlan.path app to node2.*IPsec policy .* dir in.*\[node2\]"),
        ["a policy rule discards the replies"] = (
            f => f.Do(f.Node(2).Netns, "ip route add blackhole default table 77 && ip rule add pref 77 ipproto udp dport 4789 lookup 77",
                "ip rule del pref 77; ip route flush table 77"),
            @"error vxlan.path app to node2.*with the reply was dropped by the route blackhole 0.0.0.0/0 table 77 \[node2\]"),
        ["a queue drops everything"] = (
            f => f.Do(f.World.Backends[1].Netns, "tc qdisc add dev eth0 root pfifo limit 0", "tc qdisc del dev eth0 root"),
            @"error backend.silent web2.*reply was .*(QDISC_DROP|does not answer ARP).*\[container web2 on node2\]"),
        ["a tc filter drops VXLAN"] = (
            f => f.Do(f.Node(2).Netns, "tc qdisc replace dev eth0 clsact && tc filter add dev eth0 ingress pref 77 protocol ip " +
                "bpf da bytecode '4,40 0 0 36,21 0 1 4789,6 0 0 2,6 0 0 0'", "tc filter del dev eth0 ingress pref 77"),
            @"error vxlan.path app to node2.*on eth0 by a tc filter \(drop reason TC_INGRESS\) \[node2\]"),
        ["a switch drops VXLAN"] = (
            f => f.Switch("ip saddr 192.0.2.2 udp dport 4789 drop"),
            "error vxlan.path app to node2.*reply was last seen leaving node2 at hook postrouting on eth0.*node1 did not see it arrive"),
        ["a switch loses one packet in twenty"] = (
            f => f.Switch("ip saddr 192.0.2.2 udp dport 4789 numgen inc mod 20 == 0 drop"),
            @"warning vxlan.loss app to node2: [3-7]\.\d% .*neither node was seen to drop"),
        ["one of eight paths of a bond is dead"] = (
            f => f.Switch("ip daddr 192.0.2.2 udp dport 4789 udp sport & 7 == 3 drop"), "vxlan.loss app to node2"),
        ["a rule loses one packet in twenty"] = (
            f => f.Chain(2, "filter", "input", "udp dport 4789 numgen inc mod 20 == 0 drop"),
            @"warning vxlan.loss app to node2.*numgen inc mod 20 0 drop \[node2\]"),
        ["a leftover rule takes a published port"] = (
            f => f.Publish().Chain(1, "nat", "prerouting priority -110", "tcp dport 8080 dnat ip to 198.51.100.1:81"),
            @"error published.port 8080.*tested from node2.*redirected to .*198.51.100.1:81 at hook prerouting by chain .* inet site"),
        ["a rule drops a port that has another number after NAT"] = (
            f => f.Publish("80:80").ServeOnFloatingVip().Chain(1, "filter", "prerouting priority 0", "ip daddr != 192.0.2.0/24 " +
                "ct original ip daddr 192.0.2.101 drop"),
            "error vip.unreachable front.*accepts 'meta l4proto 6 ct original proto-dst 80'"),
        ["a rule of iptables-legacy redirects egress"] = (
            f => f.Iptables(1, "iptables-legacy -t nat", "PREROUTING -i oe+ -j DNAT --to 192.0.2.77"),
            @"error outside.lost app.*redirected to .*192.0.2.77 at hook prerouting.*iptables-legacy -t nat -D PREROUTING"),
        ["a rule keeps a published port from being translated"] = (
            f => f.Publish().Chain(2, "filter", "prerouting priority raw", "tcp dport 8080 notrack"),
            @"error published.port 8080.*exempted from connection tracking.*tcp dport 8080 notrack \[node2\]"),
        ["a rule keeps egress from being translated"] = (
            f => f.Chain(1, "filter", "prerouting priority raw", "iifname \"oe*\" notrack"),
            "error outside.lost app.*exempted from connection tracking.*nft delete rule inet site"),
        ["port security drops the floating VIP's packets"] = (
            f => f.Switch($"ip saddr {GalleryCluster.FloatingAddress} drop"),
            "error vip.unreachable floating.*does not answer node2.*reply was last seen leaving node1.*port security"),
        ["a rule closes the floating VIP's port"] = (
            f => f.ServeOnFloatingVip().Chain(1, "filter", "prerouting priority raw", "ip daddr 192.0.2.101 tcp dport 80 drop"),
            "error vip.unreachable front.*192.0.2.101 port 80.*nft delete rule inet site"),
        ["a rule rejects everything for the floating VIP"] = (
            f => f.Chain(1, "filter", "input", $"ip daddr {GalleryCluster.FloatingAddress} reject with icmp host-prohibited"),
            "error vip.unreachable floating.*ping to 192.0.2.100.*nft delete rule inet site"),
        ["no other node is on a floating VIP's network"] = (
            f => f.FloatAlone("203.0.113.9/24"), "warning vip.untested alone: .*does not answer node2.*test 203.0.113.9 from"),
        ["another machine has the node's address"] = (
            f => f.Do(f.World.Cluster.Lan, "ip addr add 192.0.2.1/32 dev br0", "ip addr del 192.0.2.1/32 dev br0"),
            "error host.address-conflict 192.0.2.1: .*MAC address"),
        ["DNS over TCP is rejected"] = (
            f => f.Chain(1, "filter", "output", "tcp dport 53 reject with tcp reset"),
            "warning dns.upstream 198.51.100.1.*does not answer over TCP.*nft delete rule inet site"),
        ["a search domain takes the service's name"] = (
            f => f.Overwrite(ResolvConf(f), "nameserver 10.10.0.1\nsearch outside.example\n"),
            "error endpoint.search client1.*web resolves to 198.51.100.1 .*search domain outside.example"),
        ["only root may read resolv.conf"] = (f =>
        {
            // Any daemon that starts on this machine repairs the mode of a file that OverlayNet wrote.
            f.Overwrite(ResolvConf(f), "nameserver 10.10.0.1\n");
            f.Do(f.Node(1).Netns, $"chmod 600 {ResolvConf(f)}", $"chmod 644 {ResolvConf(f)}");
        }, "error endpoint.lookup client1.*user 65534 cannot read"),
        ["a mark reroutes VXLAN into a policy rule"] = (f =>
        {
            f.Chain(2, "route", "output priority mangle", "udp dport 4789 meta mark set 0x80000");
            f.Do(f.Node(2).Netns, "ip rule add pref 52 fwmark 0x80000/0xff0000 unreachable", "ip rule del pref 52");
        }, @"error vxlan.path app to node2.*policy rule 52 \(unreachable\) \[node2\].*meta mark set"),
        ["only root may send DNS queries"] = (
            f => f.Rule(f.World.Clients[0].Netns, "output", "meta skuid != 0 udp dport 53 drop"),
            @"error endpoint.lookup client1.*as user 65534.*meta skuid != 0 .*\[container client1 on node1\]"),
        ["a backend is filtered in one family"] = (
            f => f.Rule(f.World.Backends[1].Netns, "output", "meta nfproto ipv4 tcp sport 80 drop"),
            @"error backend.silent web2: .* at 10.10.0.*tcp sport 80 drop \[container web2 on node2\]"),
        ["a backend passes its check and rejects IPv6"] = (
            f => f.Rule(CheckedServer(f).Netns, "input", "meta nfproto ipv6 tcp dport 80 reject with tcp reset"),
            "error backend.refused till: .* on fd00:10::.*reject with tcp reset"),
        ["a VPN in a backend takes the replies"] = (
            f => f.Do(f.World.Backends[1].Netns, "ip link add vpn0 type veth peer name vpn1 && ip link set vpn1 up && " +
                "ip link set vpn0 arp off up && ip route add 10.0.0.0/8 dev vpn0 table 52 && ip rule add pref 52 lookup 52",
                "ip rule del pref 52; ip link del vpn0"),
            "error backend.silent web2.*reply was sent through vpn0 instead of eth0 .*policy rule 52"),
        ["a server on another node has a full accept queue"] = (
            f => Hung(f, backlog: 0), @"error backend.silent full1.*accept queue.*\[container full1 on node2\]"),
        ["a server on another node hangs"] = (f => Hung(f, backlog: 128), "error backend.stuck full1: full1 on node2 .*accept queue"),
        ["the router has a wrong MAC address for the floating VIP"] = (
            f => f.Do(f.World.Cluster.Outside, "ip neigh replace 192.0.2.100 dev eth0 lladdr 02:00:00:00:00:09",
                "ip neigh del 192.0.2.100 dev eth0"), "warning vip.gateway floating: gateway 192.0.2.254 answers 192.0.2.1, but not"),
        ["the reverse path filter drops outside clients"] = (f =>
        {
            const string filter = "sysctl -qw net.ipv4.conf.eth0.rp_filter";
            SecondUplink(f).Do(f.Node(1).Netns, $"ip route add 203.0.113.0/24 via 172.30.0.254 && {filter}=1", $"{filter}=0");
            f.Do(f.World.Cluster.Outside, "ip addr add 203.0.113.9 dev lo && ! ping -c1 -W1 -I 203.0.113.9 192.0.2.100",
                "ip addr del 203.0.113.9/32 dev lo");
        }, "warning host.rp-filter .*203.0.113.0/24 dev eth7"),
        ["a client's policy rule blocks one backend"] = (
            f => f.Do(f.World.Clients[0].Netns, $"ip rule add pref 52 to {f.World.Backends[1].Address} prohibit", "ip rule del pref 52"),
            "error client.connect client1: .*backend web2 .*policy rule 52"),
        ["a dead sidecar's rule takes a client's connections"] = (
            f => f.Chain(f.World.Clients[0].Netns, "inet", "nat", "output priority -150", "tcp dport 80 redirect to 15001"),
            "error client.connect client1: .*redirect to :15001"),
        ["a wildcard search domain takes outside names"] = (
            f => f.Overwrite(ResolvConf(f), "nameserver 10.10.0.1\nsearch app.overlay.internal outside.example\noptions ndots:5\n"),
            "warning endpoint.search client1.*every outside name .*search domain outside.example"),
        ["another node's shaper drops packets"] = (
            f => f.Do(f.Node(2).Netns, "tc qdisc add dev eth0 root tbf rate 200kbit burst 4k limit 8k", "tc qdisc del dev eth0 root"),
            @"vxlan.loss app to node2.*QDISC_.*\[node2\]"),
        ["a stateless rule changes the source of VXLAN"] = (
            f => f.Chain(2, "filter", "postrouting", "udp dport 4789 ip saddr set 192.0.2.33"),
            @"error vxlan.path app to node2.*ip saddr set 192.0.2.33 \[node2\]"),
        ["a rule closes a port that admits only the nodes' subnet"] = (f =>
        {
            f.Publish().World.Manager.Cli("service", "update", "--allow-from", "192.0.2.0/24", "gate");
            f.Chain(1, "filter", "prerouting priority raw", "tcp dport 8080 drop");
        }, "error firewall.published TCP 8080"),
        ["a rule drops what follows the handshake of a published port"] = (
            f => f.Publish().Chain(1, "filter", "prerouting priority raw", "iifname eth0 tcp dport 8080 tcp flags & syn == 0 drop"),
            "error firewall.published TCP 8080.*nft delete rule inet site"),
        ["a rule drops what follows the handshake of a floating VIP"] = (
            f => f.ServeOnFloatingVip().Chain(1, "filter", "prerouting priority raw", "ip daddr 192.0.2.101 tcp flags & syn == 0 drop"),
            "error vip.unreachable front.*192.0.2.101 port 80.*nft delete rule inet site"),
        ["only Docker's own bridge is exempt from a block"] = (f =>
        {
            f.Do(f.Node(1).Netns, "ip link add docker0 type bridge && ip addr add 172.17.0.1/16 dev docker0", "ip link del docker0");
            f.Publish().Chain(1, "filter", "forward", "ip saddr 172.17.0.0/16 accept; iifname eth0 tcp flags == syn drop");
        }, "error firewall.published TCP 8080"),
        ["a client has a wrong MAC address for a backend"] = (
            f => f.Do(f.World.Clients[0].Netns, $"ip neigh replace {f.World.Backends[1].Address} dev eth0 lladdr 02:00:00:00:00:09",
                $"ip neigh del {f.World.Backends[1].Address} dev eth0"), "error client.connect client1: .*static neighbour entry"),
        ["more clients fail than a run follows"] = (f =>
        {
            f.Service("batch");
            for (var i = 0; i < 6; i++)
                Commands.In(f.Backend($"job{i}", "batch", node: 1).Netns, "ip", "rule", "add", "dport", "80", "prohibit").Succeeded();
        }, "(?s)(client.connect job.*){6}"),
        ["a server accepts and never answers its check"] = (MuteCheckedServer,
            "backend.unresponsive till: till accepts connections.*no answer within"),
    };

    private static readonly Dictionary<string, Action<Fault>> Unusual = new()
    {
        ["egress is limited to web ports"] = f => f.Chain(1, "filter", "forward",
            "ct state established,related accept; oifname eth0 tcp dport { 80, 443 } accept; oifname eth0 drop"),
        ["a floating VIP admits one port"] = f => f.Chain(1, "filter", "input",
            $"ip daddr {GalleryCluster.FloatingAddress} tcp dport 8443 accept; ip daddr {GalleryCluster.FloatingAddress} drop"),
        ["a backend may start no flows"] = f => f.Chain(f.World.Backends[0].Netns, "inet", "filter", "output", "ct state new reject"),
        ["egress is limited to UDP"] = f => f.Chain(1, "filter", "forward",
            "ip daddr 198.51.100.1 udp dport { 123, 5060 } accept; oifname eth0 ct state new drop"),
        ["a range of ports is opened on demand"] = f =>
        {
            f.Service("ftp", "--port", "2121:21", "--port", "30000-30009:30000-30009");
            f.Backend("ftp1", "ftp", node: 2).Serve(21);
        },
        ["egress is limited to a proxy"] = f => f.Chain(1, "filter", "forward",
            "policy drop; ct state established,related accept; ip daddr 198.51.100.9 tcp dport 3128 accept; " +
            "ip6 daddr 2001:db8:9::9 accept"),
        ["a published port admits one subnet"] =
            f => f.Publish().Chain(1, "filter", "prerouting priority raw", "iifname eth0 tcp dport 8080 ip saddr != 198.51.100.0/24 drop"),
        ["a published port admits marked clients"] = f => f.Publish().Chain(1, "filter", "prerouting priority raw",
            "ip saddr 192.0.2.254 meta mark set 7; iifname eth0 tcp dport 8080 meta mark != 7 drop"),
        ["a published port admits one MAC address"] = f => f.Publish()
            .Iptables(1, "iptables-nft -t raw", "PREROUTING -i eth0 -p tcp --dport 8080 -m mac ! --mac-source 02:00:00:00:00:09 -j DROP"),
        ["a backend may open no connections"] = f =>
            f.Chain(f.World.Backends[0].Netns, "inet", "filter", "output", "tcp flags == syn drop"),
        ["a published port has the manual's allowlist"] = f => f.Publish().Iptables(1, "iptables-nft",
            "FORWARD -i eth0 -p tcp -m conntrack --ctdir ORIGINAL --ctorigdstport 8080 ! -s 198.51.100.0/24 -j DROP"),
        ["a floating VIP has the manual's allowlist"] = f => f.ServeOnFloatingVip().Iptables(1, "iptables-legacy",
            "FORWARD -p tcp -m conntrack --ctorigdst 192.0.2.101 --ctdir ORIGINAL --ctorigdstport 80 ! -s 198.51.100.0/24 -j DROP"),
        ["a published port is closed on one of two uplinks"] =
            f => SecondUplink(f).Publish().Chain(1, "filter", "forward", "meta l4proto tcp iifname eth0 ct original proto-dst 8080 drop"),
        ["egress is limited to one IPv4 host"] = f => f.Chain(1, "filter", "forward",
            "ct state established,related accept; ip daddr 198.51.100.1 tcp dport { 80, 443 } accept; oifname eth0 reject"),
        ["a backend may only reply"] = f => f.Chain(f.World.Backends[0].Netns, "inet", "filter", "output",
            "ct state established,related accept; meta l4proto icmpv6 accept; drop"),
        ["a busy server has a queue"] = f =>
        {
            f.Service("busy", "--port", "80");
            f.Backend("busy1", "busy", node: 3).Start("python3", "-uc", """
                import socket, threading, time
                server = socket.create_server(("::", 80), family=socket.AF_INET6, dualstack_ipv6=True)
                def client():
                    while True:
                        socket.create_connection(("127.0.0.1", 80)).recv(1)
                for _ in range(25):
                    threading.Thread(target=client).start()
                print("busy")
                while True:
                    server.accept()[0].close()
                    time.sleep(0.02)
                """).Says("busy");
        },
        ["a server never closes its connections"] = f =>
        {
            f.Service("quiet", "--port", "80");
            FaultSetup.AcceptOnly(f.Backend("quiet1", "quiet", node: 2), 80);
        },
        ["the site's firewall gives containers only TCP"] = f =>
        {
            f.Do(f.Node(1).Netns, "ip addr add 192.0.2.11/24 dev eth0", "ip addr del 192.0.2.11/24 dev eth0");
            f.Chain(1, "nat", "postrouting priority 50", "iifname \"oe*\" oifname eth0 snat ip to 192.0.2.11");
            f.Switch("ip saddr 192.0.2.11 meta l4proto != tcp drop");
        },
        ["a security group admits one subnet"] = f => f.Publish().Switch("tcp dport 8080 ip saddr != 198.51.100.0/24 drop"),
        ["VXLAN is accepted by a mark"] = f => f.Chain(1, "filter", "input",
            "udp dport 4789 meta mark set 7; meta mark 7 accept; udp dport 4789 drop"),
        ["VRRP is accepted from the members only"] =
            f => f.Chain(2, "filter", "input", "ip saddr 192.0.2.1-192.0.2.3 accept; meta l4proto 112 drop"),
        ["the holder of the floating VIP drops ping"] = f => f.Chain(1, "filter", "input", "icmp type echo-request drop"),
        ["the holder of the floating VIP ignores ping"] = f => f.Do(f.Node(1).Netns, "sysctl -qw net.ipv4.icmp_echo_ignore_all=1",
            "sysctl -qw net.ipv4.icmp_echo_ignore_all=0"),
        ["a summary route covers the subnet"] =
            f => f.Do(f.Node(1).Netns, "ip route add 10.0.0.0/8 via 192.0.2.254", "ip route del 10.0.0.0/8"),
        ["a route covers an unused part of the subnet"] =
            f => f.Do(f.Node(1).Netns, "ip route add 10.10.0.160/28 via 192.0.2.254", "ip route del 10.10.0.160/28"),
        ["a backend admits only its clients"] = f => f.Chain(f.World.Backends[1].Netns, "inet", "filter", "input",
            $"ip saddr {{ {f.World.Clients[0].Address}, {f.World.Clients[1].Address} }} accept; tcp dport 80 drop"),
        ["an IPsec policy is about other hosts"] = f => f.Do(f.Node(1).Netns,
            "ip xfrm policy add src 192.0.2.1 dst 198.18.0.0/16 dir out tmpl proto esp mode transport", "ip xfrm policy flush"),
    };

    public static TheoryData<string> FaultNames => [.. Faults.Keys];

    public static TheoryData<string> UnusualNames => [.. Unusual.Keys];

    [Theory]
    [MemberData(nameof(FaultNames))]
    public void The_cause_is_named(string name) => Fault.During(world, Faults[name].Inject, () =>
    {
        var report = Report(world.Manager);

        Assert.True(Regex.IsMatch(report, Faults[name].Finding), report);
        Assert.DoesNotContain("predicted", report, StringComparison.Ordinal);
        Wait.Until("the other nodes have finished, and no trace table is left", () => !world.Cluster.Nodes.SelectMany(TraceTables).Any());
    });

    [Theory]
    [MemberData(nameof(UnusualNames))]
    public void An_unusual_host_raises_no_error(string name) => Fault.During(world, Unusual[name], () =>
    {
        Assert.Equal(6, world.Clients[0].Ask($"http://{world.Vip}/", 6).Count);

        var report = string.Join('\n', world.Cluster.Nodes.Take(2).Select(node => Report(node)));

        Assert.False(Regex.IsMatch(report, "(?m)^error|^warning firewall|route del"), report);
    });

    [Fact]
    public void A_rule_on_the_other_node_is_traced_and_expired_tables_are_removed() =>
        Fault.During(world, Faults["a mark makes another node drop VXLAN"].Inject, () =>
        {
            Commands.In(world.Manager.Netns, "nft", "add table inet overlaynet_trace_1000_ab").Succeeded();

            Assert.Matches(@"meta mark 0x0+7 drop \[node2\]", Report(world.Manager, "--only", "paths"));
            Assert.Matches("^error firewall.vxlan UDP 4789 from node1, node3: [^\n]*$",
                Report(world.Cluster.Nodes[1], "--only", "firewall"));
            Assert.Empty(TraceTables(world.Manager));
        });

    [Fact]
    public void Without_the_other_nodes_daemon_no_cause_is_guessed() => Fault.During(world, f =>
    {
        f.Node(2).Kill();
        f.OnHeal(f.Node(2).Start);
        f.Chain(2, "filter", "input", "udp dport 4789 drop");
    }, () =>
    {
        var report = Report(world.Manager, "--only", "paths");

        Assert.Matches("last seen leaving node1 at hook postrouting.*node2 could not watch the probe", report);
        Assert.DoesNotMatch("did not see it arrive|dropped|delete", report);
    });

    [Fact]
    public void A_prediction_is_labelled_and_deletes_nothing() =>
        Fault.During(world, f => f.Publish("8080:80/udp").Chain(1, "filter", "prerouting priority raw", "udp dport 8080 drop"), () =>
            Assert.Matches("^warning firewall.published UDP 8080: .*; predicted from the rules.*; nft insert rule", Report(world.Manager)));

    [Fact]
    public void A_published_port_that_is_closed_in_the_other_family_is_predicted() =>
        Fault.During(world, f => f.Publish().Iptables(1, "ip6tables-nft -t raw", "PREROUTING -p tcp --dport 8080 -j DROP"), () =>
            Assert.Matches("^warning firewall.published TCP 8080: .*; predicted from the rules.*table ip6 raw", Report(world.Manager)));

    [Fact]
    public void A_host_that_routes_its_own_address_away_is_told_so() => Fault.During(world,
        f => f.Do(f.Node(3).Netns, "ip rule del pref 0", "ip rule add pref 0 lookup local"),
        () => Assert.Matches("error host.route node3: .*lookup local", Report(world.Cluster.Nodes[2], "--only", "routes")));

    private static string Report(ClusterNode node, params string[] options) => string.Join('\n',
        GalleryCluster.Findings(GalleryCluster.Doctor(node, options))
            .Select(one => $"{one!["severity"]} {one["check"]} {one["object"]}: {one["message"]}; {one["evidence"]}; {one["remedy"]}"));

    private static IEnumerable<string> TraceTables(ClusterNode node) => new[] { node.Netns, node.NetworkNamespace(GalleryCluster.Network) }
        .SelectMany(netns => Commands.In(netns, "nft", "list", "tables").Lines).Where(line => line.Contains("_trace_"));

    private static string ResolvConf(Fault fault) => $"/etc/netns/{fault.World.Clients[0].Netns}/resolv.conf";

    private static Fault SecondUplink(Fault fault)
    {
        fault.Do(fault.Node(1).Netns, "ip link add eth7 type veth peer name eth8 && ip link set eth8 up && ip link set eth7 up && " +
            "ip addr add 172.30.0.1/24 dev eth7", "ip link del eth7");
        return fault;
    }

    private static void Hung(Fault fault, int backlog)
    {
        fault.Service("full", "--port", "80");
        fault.Backend("full1", "full", node: 2).Start("python3", "-uc", $"""
            import signal, socket
            server = socket.create_server(("::", 80), family=socket.AF_INET6, dualstack_ipv6=True, backlog={backlog})
            waiting = socket.create_connection(("127.0.0.1", 80))
            print("full")
            signal.pause()
            """).Says("full");
    }

    private static bool IsShop(Fault fault, string state) =>
        (string?)fault.World.Manager.Get("/v1/services/shop/backends")[0]!["state"] == state;

    private static Container CheckedServer(Fault fault)
    {
        fault.Service("shop", "--port", "80", "--health", "http", "--health-interval", "500ms", "--health-timeout", "400ms");
        var till = fault.Backend("till", "shop", node: 2);
        till.Serve(80);
        Wait.Until("it is healthy", () => IsShop(fault, "healthy"));
        return till;
    }

    private static void MuteCheckedServer(Fault fault)
    {
        var till = CheckedServer(fault);
        till.KillServer();
        FaultSetup.AcceptOnly(till, 80);
        Wait.Until("its checks time out", () =>
            IsShop(fault, "unhealthy") && fault.World.Manager.Get("/v1/services/shop/backends")[0]!["probers"]!
            .AsArray().All(prober => (string?)prober!["outcome"] == "no-answer"));
    }
}
