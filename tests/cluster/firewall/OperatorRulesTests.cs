using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Firewall;

/// <summary>Egress and published ports beside the operator's iptables and nftables rules, and beside saved copies of our own.</summary>
public sealed class OperatorRulesTests : IDisposable
{
    // No periodic comparison: a reload has to be noticed.
    private readonly Cluster _cluster = Cluster.Start(2, 4, "agent.resync: 3600");
    private readonly Reach _reach = new();
    private readonly Container _web;

    public OperatorRulesTests()
    {
        Node.CreateNetwork("app", 10);
        Node.Cli("service", "create", "--network", "app", "--port", $"8080:{Probe.Port}", "web");
        _web = _cluster.Attach("web", Node, "app", "web");
        _reach.Listen(_cluster.Outside, _web.Netns, Node.Netns);
    }

    private ClusterNode Node => _cluster.Nodes[0];

    private Probe[] Allowed =>
    [
        Probe.To("egress4", _web.Netns, "192.0.2.254"), Probe.To("egress6", _web.Netns, "2001:db8:2::fe"),
        Probe.To("published4", _cluster.Outside, Node.Address, 8080), Probe.To("published6", _cluster.Outside, Node.Address6, 8080),
    ];

    private Probe[] Banned => [Probe.To("banned4", _web.Netns, "198.51.100.1"), Probe.To("banned6", _web.Netns, "2001:db8:51::1")];

    public void Dispose()
    {
        _reach.Dispose();
        _cluster.Dispose();
    }

    [Theory]
    [InlineData("nft")]
    [InlineData("legacy")]
    public void In_iptables_the_operators_specific_rules_hold_and_a_catch_all_does_not(string variant)
    {
        string[] layouts =
        [
            ":FORWARD DROP [0:0]\n-A FORWARD -d $banned -j DROP",
            ":FORWARD ACCEPT [0:0]\n-A FORWARD -d $banned -j DROP\n" +
                "-A FORWARD -p tcp -j REJECT --reject-with tcp-reset\n-A FORWARD -j REJECT",
            ":FORWARD DROP [0:0]\n:DOCKER-USER - [0:0]\n-A FORWARD -j DOCKER-USER\n" +
                "-A DOCKER-USER -d $banned -j DROP\n-A DOCKER-USER -j RETURN",
            ":FORWARD ACCEPT [0:0]\n:site - [0:0]\n-A FORWARD -j site\n" +
                "-A site -d $banned -j DROP\n-A site -m comment --comment end -j DROP",
            ":FORWARD DROP [0:0]\n:DOCKER-USER - [0:0]\n-A FORWARD -j DOCKER-USER\n-A FORWARD -d $banned -j DROP\n" +
                "-A DOCKER-USER -m conntrack --ctstate ESTABLISHED,RELATED -j RETURN\n-A DOCKER-USER -j DROP",
            ":FORWARD ACCEPT [0:0]\n:deny - [0:0]\n-A FORWARD -d $banned -j deny\n-A FORWARD -j deny\n-A deny -j LOG\n-A deny -j DROP",
        ];
        void Each(string script)
        {
            foreach (var (tool, banned) in new[] { ("iptables", "198.51.100.1"), ("ip6tables", "2001:db8:51::1") })
                Sh(Node.Netns, $"tool={tool}-{variant} banned={banned}\n{script}");
            // iptables-legacy sends no notifications.
            if (variant == "legacy")
                Commands.Run("curl", "-sf", "-X", "POST", "--unix-socket", Node.Socket, "http://localhost/v1/compare").Succeeded();
        }
        void UntilPlaced() => Wait.Until("our rules are in place", () => Node.FirewallFindings().Count == 0);
        string Saved() => Sh(Node.Netns, $"iptables-{variant} -S; ip6tables-{variant} -S");

        foreach (var layout in layouts)
        {
            Each($"$tool-restore <<END\n*filter\n{layout}\nCOMMIT\nEND");
            _reach.Until(Allowed);
            _reach.AssertOnly(Allowed, Banned);
        }

        // A rule that is appended later, behind ours.
        Each("$tool -P FORWARD DROP; $tool -F");
        _reach.Until(Allowed);
        Each("$tool -A FORWARD -d $banned -j DROP");
        UntilPlaced();
        _reach.AssertOnly(Allowed, Banned);

        var rules = Saved();
        Each("saved=$($tool-save -t filter); $tool-restore <<<$saved");
        Each("$tool-save -t filter | grep -v -- '-j DROP' | $tool-restore --noflush");
        Wait.Until("the copies are gone", () => Saved() == rules, seen: Saved);

        Node.Cli("leave", "--force");
        Assert.DoesNotContain("overlaynet", Saved());
    }

    [Theory]
    [InlineData("policy drop; ip daddr 198.51.100.1 drop; ip6 daddr 2001:db8:51::1 drop")]
    [InlineData("ip daddr 198.51.100.1 drop; ip6 daddr 2001:db8:51::1 drop; counter reject")]
    public void For_an_nftables_conf_doctor_prints_one_fix_that_covers_future_networks(string forward)
    {
        Sh(Node.Netns, $"nft 'table inet site {{ chain fwd0 {{ type filter hook forward priority 0; {forward}; }}; }}'");
        _reach.AssertOnly([], Allowed);

        var remedy = Assert.Single(Node.FirewallFindings().Select(finding => (string)finding["remedy"]!).Distinct());
        Assert.Contains("/etc/nftables.conf", remedy);
        Sh(Node.Netns, remedy[..remedy.IndexOf(" (and ", StringComparison.Ordinal)]);
        Node.CreateNetwork("next", 11);
        var later = _cluster.Attach("later", Node, "next");

        _reach.AssertOnly([.. Allowed, Probe.To("later", later.Netns, "192.0.2.254")], Banned);
        Assert.Empty(Node.FirewallFindings());
    }

    [Theory]
    [InlineData("policy drop;", "")]
    [InlineData("", "reject")]
    public void The_rules_of_firewall_show_are_all_that_an_nftables_conf_needs(string policy, string last)
    {
        var file = $"{Node.Directory}/nftables.conf";
        File.WriteAllText(file, $$"""
            flush ruleset
            table inet site {
                chain incoming {
                    type filter hook input priority 0; {{policy}}
                    ct state established,related accept
                    iif lo accept
                    iifname "eth0" meta l4proto ipv6-icmp accept
                    {{last}}
                }
                chain routed {
                    type filter hook forward priority 0; {{policy}}
                    ip daddr 198.51.100.1 drop
                    ip6 daddr 2001:db8:51::1 drop
                    {{last}}
                }
            }

            """);
        Sh(Node.Netns, $"nft -f {file}");
        Assert.Equal(["firewall.api", "firewall.forward", "firewall.published", "firewall.vxlan"],
            Node.FirewallFindings().Select(finding => (string)finding["check"]!).Distinct().Order());

        var rules = Node.Cli("firewall", "show", "--format", "nft").Output;
        File.AppendAllText(file, rules);
        Sh(Node.Netns, $"nft -f {file}");

        var remote = _cluster.Attach("remote", _cluster.Nodes[1], "app");
        _reach.Until([.. Allowed, Probe.To("overlay", remote.Netns, _web.Address!)]);
        _reach.AssertOnly([], [.. Banned, Probe.To("the host's port", _web.Netns, Node.Address)]);
        Assert.Empty(Node.FirewallFindings());
        Assert.Equal(rules, Node.Cli("firewall", "show", "--format", "nft").Output);
    }

    [Theory]
    [InlineData("nft 'table inet f { chain i { type filter hook input priority 0; " +
        "udp dport 4789 ct state new accept; udp dport 4789 drop; }; }'")]
    [InlineData("iptables-nft -A INPUT -p udp --dport 4789 -m conntrack --ctstate NEW -j ACCEPT; iptables-nft -A INPUT -p udp -j DROP")]
    public void Doctor_names_a_firewall_that_opens_VXLAN_only_for_new_connections(string rules)
    {
        Sh(Node.Netns, rules);

        Assert.Equal("firewall.vxlan", (string?)Assert.Single(Node.FirewallFindings())["check"]);
    }

    [Fact]
    public void A_saved_ruleset_loads_without_our_links_and_means_the_same()
    {
        var remote = _cluster.Attach("remote", _cluster.Nodes[1], "app");
        Sh(Node.Netns, """
            iptables -P FORWARD DROP; ip link add br-lan type bridge
            ip link add other type vxlan id 77 dstport 4789
            """);
        Wait.Until("the table follows the host", () => Node.FirewallFindings().Count == 0);
        var file = $"{Node.Directory}/saved";
        Sh(Node.Netns, $"iptables-save | iptables-restore; echo 'flush ruleset' >{file}");
        Wait.Until("the table follows the host", () => Node.FirewallFindings().Count == 0);
        var listed = Sh(Node.Netns, $"nft -s list ruleset | tee -a {file}; iptables-save >{file}.v4");

        var booted = _cluster.AddContainer("booted", Node).Netns;
        Assert.Equal(listed, Sh(booted, $"nft -f {file}; nft -s list ruleset"));
        Sh(booted, $"nft flush ruleset; iptables-restore {file}.v4");

        Node.Stop();
        Sh(Node.Netns, $"nft -f {file}");
        _reach.AssertOnly([.. Allowed, Probe.To("overlay", remote.Netns, _web.Address!)],
            Probe.Vxlan("stranger", _cluster.Outside, Node.Address, 10, _web));
    }

    [Fact]
    public void Saved_rules_of_an_earlier_membership_are_removed_at_start_and_after_a_reload()
    {
        var worker = _cluster.Nodes[1];
        var file = $"{worker.Directory}/saved";
        string Rules() => Sh(worker.Netns, "nft list ruleset");
        Sh(worker.Netns, "iptables -P FORWARD DROP");
        Wait.Until("it has all rules", () => Rules().Contains(" back\"") && Rules().Contains("overlaynet-publish-"));
        var old = worker.Id[..6];
        File.WriteAllText(file, $"flush ruleset\n{Rules()}\n");
        worker.Cli("leave");

        worker.Stop();
        Sh(worker.Netns, $"nft -f {file}");
        worker.Start();
        Assert.DoesNotContain("overlaynet", Rules());

        worker.Cli("join", "--token", Node.Cli("token", "show", "--quiet", "worker").Text, Node.Address);
        Sh(worker.Netns, $"nft -f {file}");
        Wait.Until("the old rules are gone", () => !Rules().Contains(old), seen: Rules);
        _reach.Until(Probe.To("through the worker", _cluster.Outside, worker.Address, 8080));
    }

    [Fact]
    public void Firewall_show_prints_this_nodes_ports_also_before_it_joins_and_refuses_other_formats()
    {
        var spare = _cluster.AddNode();
        spare.Configure("vxlan.port: 8472", "listen.port: 9000", "tunnel.port: 51820");
        spare.Start();

        foreach (var format in new[] { "nft", "ufw", "firewalld" })
        {
            var rules = spare.Cli("firewall", "show", "--format", format).Output;
            Assert.All(["8472", "9000", "9001", "51820", "51821", "7379", "7380"], port => Assert.Contains(port, rules));
            Assert.DoesNotContain("4789", rules);
        }
        Assert.Matches(@"udp +8472 +eth0 +VXLAN", spare.Cli("firewall", "show").Output);
        Assert.Equal(8472, (int)spare.CliJson("firewall", "show")["ports"]![0]!["port"]!);
        foreach (var bad in new[] { new[] { "--format", "pf" }, ["--format", ""], ["--format", "nft", "--json"] })
            Assert.Equal((2, ""), spare.TryCli(["firewall", "show", .. bad]) is var result ? (result.Code, result.Output) : default);
    }
}
