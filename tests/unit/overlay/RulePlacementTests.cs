using OverlayNet.Overlay.Iptables;

namespace OverlayNet.UnitTests.Overlay;

/// <summary>Where our two accept rules go in iptables' filter table.</summary>
public sealed class RulePlacementTests
{
    private const string Out = "-i oeabc123+ -m comment --comment \"overlaynet-abc123 out\" -j ACCEPT",
        Back = "-o oeabc123+ -m comment --comment \"overlaynet-abc123 back\" -j ACCEPT";

    private static readonly AcceptRule[] Wanted = [new("abc123", "oeabc123", Inbound: false), new("abc123", "oeabc123", Inbound: true)];

    [Theory]
    // Nothing drops everything.
    [InlineData("ACCEPT", "", null)]
    [InlineData("ACCEPT", "FORWARD -s 192.0.2.9/32 -j DROP; FORWARD -i eth0 -j REJECT", null)]
    [InlineData("DROP", "FORWARD -j a; a -j ACCEPT", null)]
    [InlineData("ACCEPT", "FORWARD -j RETURN; FORWARD -j DROP", null)]
    // The policy.
    [InlineData("DROP", "", "FORWARD end")]
    [InlineData("DROP", "FORWARD -j a; FORWARD -o docker0 -j b; a -s 192.0.2.9/32 -j DROP; a -j RETURN; a -j DROP", "FORWARD end")]
    [InlineData("DROP", "FORWARD -s 192.0.2.9/32 -j DROP; FORWARD -j RETURN", "FORWARD -j RETURN")]
    [InlineData("DROP", "FORWARD -g a; FORWARD -j ACCEPT; a -s 192.0.2.9/32 -j DROP", "a end")]
    // A last rule, with what logs and rejects for it.
    [InlineData("ACCEPT", "FORWARD ! -s 10.0.0.0/8 -j DROP; FORWARD -m comment --comment \"a -s b\" -j DROP; FORWARD -j ACCEPT",
        "FORWARD -m comment --comment \"a -s b\" -j DROP")]
    [InlineData("ACCEPT", "FORWARD -m limit --limit 3/min -j LOG; FORWARD -p tcp -j REJECT; FORWARD -j REJECT",
        "FORWARD -m limit --limit 3/min -j LOG")]
    [InlineData("ACCEPT", "FORWARD -j LOG; FORWARD -p udp -j DROP; FORWARD -j DROP", "FORWARD -j DROP")]
    // As ufw has it.
    [InlineData("DROP", "FORWARD -j a; FORWARD -j b; FORWARD -j c; a -s 192.0.2.9/32 -j DROP; b -m limit --limit 3/min -j LOG",
        "FORWARD -j b")]
    [InlineData("DROP", "FORWARD -j a; FORWARD -j b; FORWARD -j c; c -j REJECT", "c -j REJECT returns, FORWARD end")]
    // The operator's own chain.
    [InlineData("ACCEPT", "FORWARD -j a; a -j b; b -s 192.0.2.9/32 -j DROP; b -j DROP", "b -j DROP returns")]
    [InlineData("ACCEPT", "FORWARD -j a; a -j LOG; a -j DROP", "a -j LOG returns")]
    [InlineData("DROP", "FORWARD -j a; FORWARD -i eth1 -j DROP; a -s 192.0.2.0/24 -j RETURN; a -j DROP", "a -j DROP returns, FORWARD end")]
    [InlineData("ACCEPT", "FORWARD -g a; a -s 192.0.2.9/32 -j DROP; a -j DROP", "a -j DROP")]
    [InlineData("ACCEPT", "FORWARD -s 192.0.2.9/32 -j a; FORWARD -g a; a -d 224.0.0.0/4 -j DROP; a -j REJECT", "FORWARD -g a")]
    public void Both_rules_follow_specific_rules_and_precede_the_catch_all(string policy, string rules, string? place) =>
        Assert.Equal(place is null ? [] : [.. place.Split(", "), .. place.Split(", ")], Places(Plan(policy, rules)));

    [Fact]
    public void A_chain_that_INPUT_shares_never_gets_the_rule_for_packets_from_containers() =>
        Assert.Equal(["FORWARD -j a", "a -j REJECT returns"],
        Places(Plan("ACCEPT", "INPUT -j a; FORWARD -j a; a -s 192.0.2.9/32 -j DROP; a -j REJECT")));

    [Fact]
    public void Rules_in_place_stay_also_beside_those_of_another_daemon() => Assert.True(Plan("DROP",
        $"FORWARD -j a; FORWARD {Back}; FORWARD {Out.Replace("abc123", "aaaaaa")}; FORWARD {Out}").IsEmpty);

    [Theory]
    [InlineData($"a {Out}; a {Back}; FORWARD -j a", 2, 2)]
    [InlineData($"FORWARD {Out}; FORWARD -s 192.0.2.9/32 -j DROP; FORWARD {Back}", 1, 1)]
    [InlineData($"FORWARD {Out}; FORWARD {Back}; FORWARD {Out}", 2, 1)]
    [InlineData($"FORWARD {Out}; FORWARD {Back}; a -i oedead00+ -m comment --comment \"overlaynet-dead00 out\" -j ACCEPT", 1, 0)]
    public void Misplaced_repeated_and_stale_rules_are_replaced(string rules, int deleted, int inserted)
    {
        var change = Plan("DROP", rules);

        Assert.Equal((deleted, inserted), (change.Deleted.Count, change.Inserted.Count));
    }

    [Fact]
    public void Dockers_bridges_are_found_by_its_rules_but_not_in_the_operators_chain() => Assert.Equal(["custom0", "inner", "new0"],
        Table("DROP", "FORWARD -o custom0 -j DOCKER; DOCKER-ISOLATION-STAGE-1 ! -d 172.18.0.0/16 -i inner -j DROP; " +
            "DOCKER-FORWARD -i new0 -j ACCEPT; DOCKER-USER -i eth0 -j DROP; DOCKER ! -i eth1 -j DROP").DockerBridges().Order());

    private static IEnumerable<string> Places(FilterChange change) =>
        change.Inserted.Select(rule => $"{rule.Chain} {rule.Before?.Arguments ?? "end"}{(rule.Rule.Returns ? " returns" : "")}");

    private static FilterChange Plan(string policy, string rules) =>
        RulePlacement.Plan(Table(policy, rules), Wanted, owner => owner is "abc123" or "dead00");

    private static FilterTable Table(string policy, string rules) => LegacyFilterTable.Parse(string.Join('\n',
    [
        "*filter", ":INPUT ACCEPT [0:0]", $":FORWARD {policy} [0:0]",
        .. "a b c DOCKER DOCKER-USER DOCKER-FORWARD DOCKER-ISOLATION-STAGE-1".Split(' ').Select(chain => $":{chain} - [0:0]"),
        .. rules.Split("; ", StringSplitOptions.RemoveEmptyEntries).Select(rule => $"-A {rule}"),
        "COMMIT",
    ]));
}
