using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Firewall;

/// <summary>Published ports behave like the host's own, on a host with a private and a public interface.</summary>
public sealed class HostPortTests : IDisposable
{
    private readonly Cluster _cluster = Cluster.StartOn(1, HostProfile.PublicNic);
    private readonly Reach _reach = new();
    private readonly Container _web;

    public HostPortTests()
    {
        Node.CreateNetwork("app", 10);
        Node.Cli("service", "create", "--network", "app", "--port", $"8080:{Probe.Port}", "web");
        _web = _cluster.Attach("web", Node, "app", "web");
    }

    private ClusterNode Node => _cluster.Nodes[0];

    public void Dispose()
    {
        _reach.Dispose();
        _cluster.Dispose();
    }

    [Theory]
    [InlineData("192.0.2.1", "192.0.2.0/24", "192.0.2.77", "203.0.113.1", "203.0.113.0/24")]
    [InlineData("2001:db8:2::1", "[2001:db8:2::/64]", "2001:db8:2::77", "2001:db8:113::1", "2001:db8:113::/64")]
    public void A_port_on_a_subnet_answers_only_on_its_link(string own, string scope, string anycast, string gateway, string clients)
    {
        _reach.Listen(_web.Netns);
        var bridged = _cluster.AddContainer("bridged", Node);
        Sh(Node.Netns, $"""
            ip address add {anycast} dev lo
            ip link add docker0 up type bridge; ip link add port up master docker0 type veth peer name eth0 netns {bridged.Netns}
            ip address add 172.17.0.1/24 dev docker0; ip address add fd00:17::1/64 dev docker0 nodad
            """);
        Sh(bridged.Netns, "ip link set eth0 up; ip address add 172.17.0.2/24 dev eth0; ip address add fd00:17::2/64 dev eth0 nodad; " +
            "ip route add default via 172.17.0.1; ip route add default via fd00:17::1");
        Sh(_cluster.Public, $"ip route add {scope.Trim('[', ']')} via {gateway}");
        Node.Cli("service", "update", "--port", $"{scope}:9090:{Probe.Port}", "web");
        var stranger = Probe.To("public", _cluster.Public, own, 9090);
        Probe[] allowed =
        [
            Probe.To("private", _cluster.Outside, own, 9090), Probe.To("host", Node.Netns, own, 9090),
            Probe.To("container", _web.Netns, own, 9090), Probe.To("bridge", bridged.Netns, own, 9090),
            Probe.To("anycast", _cluster.Public, anycast, 9090),
        ];

        _reach.Until(allowed);
        _reach.AssertOnly(allowed, stranger);

        Node.Cli("service", "update", "--allow-from", clients, "web");
        _reach.Until(stranger);
    }

    [Fact]
    public void A_server_that_had_a_port_first_gets_it_back_although_the_daemon_started_before_it()
    {
        using var upstream = _cluster.ServeUpstreamDns();
        Node.Cli("service", "update", "--publish-mode", "host", "web");
        using (Server())
        {
            Node.Cli("service", "update", "--port", $"9090:{Probe.Port}", "web");
            UntilStatus("so the port is not published");
        }
        Node.Stop();
        Node.Start();
        UntilStatus("nothing needs attention");

        using var restarted = Server();

        Wait.Until("the server answers", () => Commands.In(_cluster.Outside, "curl", "-s", "-m", "2", $"http://{Node.Address}:9090/").Text
            .StartsWith("host", StringComparison.Ordinal));

        BackgroundProcess Server()
        {
            var server = BackgroundProcess.In(Node.Netns, Tree.Library("echo_server.py"), "host", "9090", "0.0.0.0");
            Wait.Until("it listens", () => Sh(Node.Netns, "ss -Hlnt sport 9090").Length > 0);
            return server;
        }

        void UntilStatus(string text) => Wait.Until(text, () => Node.TryCli("status").Output.Contains(text, StringComparison.Ordinal),
            seen: () => Node.TryCli("status").Output);
    }

    [Theory]
    [InlineData("nft")]
    [InlineData("legacy")]
    public void Doctor_prints_the_rules_that_give_DOCKER_USER_its_meaning_for_overlay_networks(string variant)
    {
        _web.Serve(Probe.Port);
        Sh(_cluster.Outside, "ip address add 192.168.7.2/32 dev lo");
        using var server = BackgroundProcess.In(_cluster.Outside, Tree.Library("echo_server.py"), "private", "80", "192.168.7.2");
        Sh(Node.Netns, $"""
            ip route add 192.168.7.2 via 192.0.2.254
            iptables-{variant} -N DOCKER-USER; iptables-{variant} -A FORWARD -j DOCKER-USER
            for range in 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16; do
                iptables-{variant} -I DOCKER-USER -s $range -j RETURN; iptables-{variant} -A DOCKER-USER -d $range -p tcp --syn -j DROP
            done
            """);
        bool IsOpen() => Answers(_cluster.Public, "http://203.0.113.1:8080/");
        bool ReachesPrivate() => Answers(_web.Netns, "http://192.168.7.2/");
        Wait.Until("both servers answer", () => IsOpen() && Answers(Node.Netns, "http://192.168.7.2/"));
        Assert.False(ReachesPrivate());

        var findings = Node.FirewallFindings();
        Assert.Equal(["TCP 8080", "egress"], findings.Select(finding => (string)finding["object"]!));
        findings.ForEach(finding => Sh(Node.Netns, ((string)finding["remedy"]!).Split(" (")[0]));

        Assert.Equal((false, true), (IsOpen(), ReachesPrivate()));
        Assert.Empty(Node.FirewallFindings());
    }

    [Fact]
    public void The_printed_rules_close_every_public_port_and_leave_private_clients_alone()
    {
        _web.Serve(Probe.Port);
        Node.Cli("service", "update", "--port-add", $"203.0.113.0/24:8082:{Probe.Port}", "--port-add", $"192.0.2.0/24:8083:{Probe.Port}",
            "web");
        Node.Cli("vip", "create", "--address", "203.0.113.100/24", "--vrid", "7", "--interface", "eth1", "--service", "web", "--port",
            $"8084:{Probe.Port}", "front");
        Sh(Node.Netns, "iptables -N DOCKER-USER; iptables -A FORWARD -j DOCKER-USER; iptables -A DOCKER-USER -i eth1 -o docker0 -j DROP");
        string[] urls = ["http://203.0.113.1:8080/", "http://203.0.113.1:8082/", "http://203.0.113.100:8084/"];
        Wait.Until("the public ports answer", () => urls.All(url => Answers(_cluster.Public, url)));

        var findings = Node.FirewallFindings();
        Assert.Equal(["TCP 8080", "TCP 8082", "TCP 8084"], findings.Select(finding => (string)finding["object"]!).Order());
        findings.ForEach(finding => Sh(Node.Netns, ((string)finding["remedy"]!).Split(" (")[0]));

        Assert.DoesNotContain(urls, url => Answers(_cluster.Public, url));
        Assert.True(Answers(_cluster.Outside, "http://192.0.2.1:8080/"));
        Assert.Empty(Node.FirewallFindings());
    }

    [Fact]
    public void Doctor_names_each_later_server_once_also_one_on_a_floating_VIP()
    {
        Node.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "7", "--interface", "eth0", "--service", "web", "--port",
            $"80:{Probe.Port}", "--port", $"22:{Probe.Port}", "front");
        _web.Serve(Probe.Port);
        Wait.Until("the floating VIP answers", () => Answers(_cluster.Outside, "http://192.0.2.100/"));

        using var servers = BackgroundProcess.In(Node.Netns, "python3", "-uc", "import signal, socket; " +
            "kept = [socket.create_server(at) for at in [('', 8080), ('192.0.2.100', 80), ('', 22)]]; print('bound'); signal.pause()")
            .Says("bound");

        Wait.Until("doctor reports the clashes", () => Clashes() is ["80", "8080"], seen: () => Node.TryCli("doctor", "--quick").Output);

        string[] Clashes() => [.. Regex.Matches(Node.TryCli("doctor", "--quick", "--json").Output, @"port (\d+) is held by python3")
            .Select(match => match.Groups[1].Value).Order()];
    }

    [Fact]
    public void A_deny_rule_in_DOCKER_USER_is_no_error()
    {
        Sh(Node.Netns, "iptables -N DOCKER-USER; iptables -A FORWARD -j DOCKER-USER; iptables -A DOCKER-USER -o eth+ -j DROP");

        var findings = JsonNode.Parse(Node.TryCli("doctor", "--json", "--only", "outside").Output)!["findings"]!;

        Assert.Equal(["warning"], findings.AsArray().Select(finding => (string)finding!["severity"]!).Distinct());
    }

    [Fact]
    public void A_packet_that_conntrack_cannot_place_does_not_leave_untranslated()
    {
        Sh(_cluster.Outside, "nft 'table inet seen { chain in { type filter hook prerouting priority -400; tcp dport 7777 counter; }; }'");
        Sh(_web.Netns, """
            python3 -c "
            import socket, struct
            for family, to in (socket.AF_INET, '192.0.2.254'), (socket.AF_INET6, '2001:db8:2::fe'):
                socket.socket(family, socket.SOCK_RAW, 6).sendto(struct.pack('!HHIIBBHHH', 4000, 7777, 1, 1, 80, 17, 512, 0, 0), (to, 0))"
            """);
        _reach.Listen(_cluster.Outside).Until(Probe.To("4", _web.Netns, "192.0.2.254"), Probe.To("6", _web.Netns, "2001:db8:2::fe"));

        Assert.Contains("packets 0 ", Sh(_cluster.Outside, "nft list table inet seen"), StringComparison.Ordinal);
    }

    [Fact]
    public void Busy_connections_survive_a_reload_with_the_rules_of_firewall_show()
    {
        var file = $"{Node.Directory}/nftables.conf";
        File.WriteAllText(file, $"flush ruleset\n{Node.Cli("firewall", "show", "--format", "nft").Output}");
        Node.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "7", "--interface", "eth0", "--service", "web", "--port",
            $"80:{Probe.Port}", "front");
        _web.Serve(Probe.Port);
        using var server = BackgroundProcess.In(_cluster.Outside, Tree.Library("echo_server.py"), "outside", "80", "198.51.100.1");
        (string Netns, string Url)[] paths =
        [
            (_cluster.Outside, $"http://{Node.Address}:8080/"), (_cluster.Outside, $"http://[{Node.Address6}]:8080/"),
            (_cluster.Outside, "http://192.0.2.100/"), (_web.Netns, "http://198.51.100.1/"),
        ];
        UntilAllAnswer();
        var clients = paths.Select(path =>
            new SteadyClient(BackgroundProcess.In(path.Netns, Tree.Library("steady_client.py"), path.Url).Says("running"))).ToList();
        Wait.Until("the connections are open", () => Sh(_cluster.Outside, "ss -Htn state established").Split('\n').Length >= paths.Length);

        // While the daemon cannot restore its rules, every connection has time to send.
        Sh(Node.Netns, $"kill -STOP {Node.Pid}; nft -f {file}; sleep 0.5; kill -CONT {Node.Pid}");
        UntilAllAnswer();

        Assert.All(clients.ConvertAll(client => client.Finish()), result => Assert.Null(result.HeldError));

        void UntilAllAnswer() => Wait.Until("all answer", () => paths.All(path => Answers(path.Netns, path.Url)));
    }

    [Fact]
    public void The_clusters_ports_can_be_limited_to_members_or_their_subnet()
    {
        const string dropping = "table inet filter { chain input { type filter hook input priority 0; policy drop; iif lo accept; }; }";
        Assert.Contains("to everybody on eth0", Node.Cli("firewall", "show", "--format", "ufw").Error, StringComparison.Ordinal);
        Assert.Equal(2, Node.TryCli("firewall", "show", "--from", "members").Code);
        foreach (var (source, isOpen) in new[] { ("members", false), ("subnet", true) })
        {
            var shown = Node.Cli("firewall", "show", "--format", "nft", "--from", source);
            File.WriteAllText($"{Node.Directory}/rules", $"flush ruleset\n{dropping}\n{shown.Output}");
            Sh(Node.Netns, $"nft -f {Node.Directory}/rules");

            Assert.Equal(("", isOpen), (shown.Error,
                Commands.In(_cluster.Outside, "timeout", "2", "bash", "-c", $"exec 3<>/dev/tcp/{Node.Address}/7373").Code == 0));
        }
    }

    private static bool Answers(string netns, string url) => Commands.In(netns, "curl", "-sf", "-m", "2", url).Code == 0;
}
