using System.Net;
using FsCheck;
using FsCheck.Fluent;
using OverlayNet.Tools.Diagnosis.Firewall;

namespace OverlayNet.UnitTests.Tools.Diagnosis;

/// <summary>Which rule stops a packet, by the listing that nft 1.0.6 gives.</summary>
public sealed class RulesetWalkTests
{
    private static readonly FilteredPacket Vxlan = new(IPAddress.Parse("192.0.2.2"), IPAddress.Parse("192.0.2.1"), FilteredPacket.Udp,
        49152, 4789, "eth0");

    [Theory]
    [InlineData("""{"match":{"op":"==","left":{"payload":{"protocol":"udp","field":"dport"}},"right":4789}},{"counter":{"packets":0,"bytes":0}},{"drop":null}""", "udp dport 4789 counter drop")]
    [InlineData("""{"match":{"op":"==","left":{"payload":{"protocol":"udp","field":"dport"}},"right":{"set":[53,{"range":[4000,5000]}]}}},{"reject":null}""", "udp dport { 53, 4000-5000 } reject")]
    [InlineData("""{"match":{"op":"==","left":{"payload":{"protocol":"ip","field":"saddr"}},"right":{"prefix":{"addr":"192.0.2.0","len":24}}}},{"drop":null}""", "ip saddr 192.0.2.0/24 drop")]
    [InlineData("""{"match":{"op":"!=","left":{"payload":{"protocol":"udp","field":"dport"}},"right":22}},{"drop":null}""",
        "udp dport != 22 drop")]
    [InlineData("""{"match":{"op":"==","left":{"meta":{"key":"l4proto"}},"right":"udp"}},{"match":{"op":"==","left":{"meta":{"key":"iifname"}},"right":"eth*"}},{"drop":null}""", "meta l4proto udp meta iifname eth* drop")]
    [InlineData("""{"match":{"op":"in","left":{"ct":{"key":"state"}},"right":["new","untracked"]}},{"xt":{"type":"target","name":"REJECT"}}""", "ct state new,untracked target REJECT")]
    [InlineData("""{"counter":null},"update @sticky { ip saddr : ct mark }",{"drop":null}""", "counter text drop")]
    public void A_rule_that_surely_matches_is_named(string expressions, string text)
    {
        var refusal = RulesetWalk.Stops(Rules("accept", expressions), Vxlan, "prerouting", "input");

        Assert.NotNull(refusal);
        Assert.Equal($"chain input of table inet guard, handle 7: {text}", refusal.ToString());
        Assert.StartsWith("nft delete rule inet guard input handle 7", refusal.Remedy("udp dport 4789"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("""{"match":{"op":"==","left":{"payload":{"protocol":"udp","field":"dport"}},"right":53}},{"drop":null}""")]
    [InlineData("""{"match":{"op":"==","left":{"payload":{"protocol":"tcp","field":"dport"}},"right":4789}},{"drop":null}""")]
    [InlineData("""{"match":{"op":"==","left":{"payload":{"protocol":"ip6","field":"saddr"}},"right":"2001:db8::1"}},{"drop":null}""")]
    [InlineData("""{"match":{"op":"in","left":{"ct":{"key":"state"}},"right":"invalid"}},{"drop":null}""")]
    [InlineData("""{"match":{"op":"!=","left":{"payload":{"protocol":"tcp","field":"dport"}},"right":22}},{"drop":null}""")]
    // What cannot be decided from the packet is never blamed.
    [InlineData("""{"match":{"op":"==","left":{"payload":{"protocol":"ip","field":"saddr"}},"right":"@banned"}},{"drop":null}""")]
    [InlineData("""{"limit":{"rate":10,"per":"second"}},{"drop":null}""")]
    [InlineData("""{"xt":{"type":"match","name":"recent"}},{"drop":null}""")]
    public void Another_rule_is_not(string expressions) =>
        Assert.Null(RulesetWalk.Stops(Rules("accept", expressions), Vxlan, "prerouting", "input"));

    /// <summary>Named sets, concatenations and verdict maps are in the listing, so they decide.</summary>
    [Theory]
    [InlineData("192.0.2.2", true,
        """{"match":{"op":"==","left":{"payload":{"protocol":"ip","field":"saddr"}},"right":"@banned"}},{"drop":null}""")]
    [InlineData("10.1.2.3", true,
        """{"match":{"op":"==","left":{"payload":{"protocol":"ip","field":"saddr"}},"right":"@banned"}},{"drop":null}""")]
    [InlineData("198.51.100.7", true,
        """{"match":{"op":"==","left":{"payload":{"protocol":"ip","field":"saddr"}},"right":"@banned"}},{"drop":null}""")]
    [InlineData("203.0.113.9", true,
        """{"match":{"op":"==","left":{"payload":{"protocol":"ip","field":"saddr"}},"right":"@banned"}},{"drop":null}""")]
    [InlineData("198.51.100.10", false,
        """{"match":{"op":"==","left":{"payload":{"protocol":"ip","field":"saddr"}},"right":"@banned"}},{"drop":null}""")]
    [InlineData("192.0.2.2", true,
        """{"match":{"op":"==","left":{"concat":[{"payload":{"protocol":"ip","field":"saddr"}},{"payload":{"protocol":"udp","field":"dport"}}]},"right":"@pairs"}},{"drop":null}""")]
    [InlineData("192.0.2.3", false,
        """{"match":{"op":"==","left":{"concat":[{"payload":{"protocol":"ip","field":"saddr"}},{"payload":{"protocol":"udp","field":"dport"}}]},"right":"@pairs"}},{"drop":null}""")]
    [InlineData("192.0.2.2", true, """{"vmap":{"key":{"payload":{"protocol":"udp","field":"dport"}},"data":"@ports"}}""")]
    [InlineData("192.0.2.2", true,
        """{"vmap":{"key":{"ct":{"key":"state"}},"data":{"set":[["established",{"accept":null}],["new",{"drop":null}]]}}}""")]
    [InlineData("192.0.2.2", false, """{"vmap":{"key":{"ct":{"key":"state"}},"data":{"set":[["new",{"accept":null}]]}}},{"drop":null}""")]
    public void Sets_and_maps_decide(string source, bool stopped, string expressions)
    {
        var rules = Rules("accept", expressions, """
            {"set":{"family":"inet","name":"banned","table":"guard","type":"ipv4_addr","handle":3,"flags":["interval"],"elem":[{"range":["198.51.100.1","198.51.100.9"]},{"prefix":{"addr":"10.0.0.0","len":8}},"192.0.2.2",{"elem":{"val":"203.0.113.9","timeout":3600}}]}},
            {"set":{"family":"inet","name":"pairs","table":"guard","type":["ipv4_addr","inet_service"],"handle":5,"elem":[{"concat":["192.0.2.2",4789]}]}},
            {"map":{"family":"inet","name":"ports","table":"guard","type":"inet_service","handle":6,"map":"verdict","elem":[[80,{"accept":null}],[4789,{"drop":null}]]}},
            """);
        Assert.Equal(stopped, RulesetWalk.Stops(rules, Vxlan with { Source = IPAddress.Parse(source) }, "input") is not null);
    }

    /// <summary>A hook of an interface sees that interface's packets only; nft 1.0.6 names the interface in its own language, not in
    /// JSON.</summary>
    [Theory]
    [InlineData("device \"eth0\"", true)]
    [InlineData("devices = { eth0, eth1 }", true)]
    [InlineData("device \"eth1\"", false)]
    public void An_ingress_hook_belongs_to_its_interface(string devices, bool stopped)
    {
        var rules = Ruleset.Parse("""
            {"nftables":[{"table":{"family":"netdev","name":"edge","handle":2}},
            {"chain":{"family":"netdev","table":"edge","name":"ing","handle":1,"type":"filter","hook":"ingress","prio":0,"policy":"accept"}},
            {"rule":{"family":"netdev","table":"edge","chain":"ing","handle":2,"expr":[{"match":{"op":"==","left":{"payload":{"protocol":"ip","field":"saddr"}},"right":"192.0.2.2"}},{"drop":null}]}}]}
            """);
        Assert.Null(RulesetWalk.Stops(rules, Vxlan, RulesetWalk.Incoming));
        rules.TakeDevices($"table netdev edge {{\n\tchain ing {{\n\t\ttype filter hook ingress {devices} priority filter; policy " +
            $"accept;\n\t\tip saddr 192.0.2.2 drop\n\t}}\n}}\n");
        Assert.Equal(stopped, RulesetWalk.Stops(rules, Vxlan, RulesetWalk.Incoming) is not null);
    }

    [Fact]
    public void A_policy_is_named_unless_a_rule_may_accept()
    {
        Assert.Equal("chain input of table inet guard: policy drop",
            RulesetWalk.Stops(
                Rules("drop", """{"match":{"op":"==","left":{"payload":{"protocol":"tcp","field":"dport"}},"right":22}},{"accept":null}"""),
                Vxlan, "input")?.ToString());
        Assert.Null(
            RulesetWalk.Stops(
                Rules("drop",
                    """{"match":{"op":"==","left":{"payload":{"protocol":"ip","field":"saddr"}},"right":"@peers"}},{"accept":null}"""),
                    Vxlan, "input"));
        Assert.Null(
            RulesetWalk.Stops(
                Rules("drop",
                    """{"match":{"op":"==","left":{"payload":{"protocol":"udp","field":"dport"}},"right":4789}},{"accept":null}"""), Vxlan,
                    "input"));
    }

    [Fact]
    public void Jumps_are_followed_and_return()
    {
        var rules = Ruleset.Parse("""
            {"nftables":[{"metainfo":{}},{"table":{"family":"inet","name":"guard","handle":1}},
            {"chain":{"family":"inet","table":"guard","name":"input","handle":1,"type":"filter","hook":"input","prio":0,"policy":"accept"}},
            {"chain":{"family":"inet","table":"guard","name":"tunnels","handle":2}},
            {"rule":{"family":"inet","table":"guard","chain":"input","handle":3,"expr":[{"jump":{"target":"tunnels"}}]}},
            {"rule":{"family":"inet","table":"guard","chain":"tunnels","handle":4,"expr":[{"match":{"op":"==","left":{"payload":{"protocol":"udp","field":"dport"}},"right":8472}},{"accept":null}]}},
            {"rule":{"family":"inet","table":"guard","chain":"tunnels","handle":5,"expr":[{"return":null}]}},
            {"rule":{"family":"inet","table":"guard","chain":"input","handle":6,"expr":[{"drop":null}]}}]}
            """);

        Assert.Equal(6, RulesetWalk.Stops(rules, Vxlan, "input")?.Handle);
        Assert.Null(RulesetWalk.Stops(rules, Vxlan with { DestinationPort = 8472 }, "input"));
        Assert.Null(RulesetWalk.Stops(rules, Vxlan, "output"));
    }

    /// <summary>Whatever the port, the rule for one port stops that port and no other.</summary>
    [Fact]
    public void A_port_is_stopped_by_its_own_rule_only() => Check.One(Config.QuickThrowOnFailure.WithReplay(20, 21), Prop.ForAll(
        ArbMap.Default.ArbFor<ushort>(), ArbMap.Default.ArbFor<ushort>(),
        (one, other) => RulesetWalk.Stops(
            Rules("accept",
                """{"match":{"op":"==","left":{"payload":{"protocol":"udp","field":"dport"}},"right":PORT}},{"drop":null}""".Replace("PORT",
                    one.ToString(System.Globalization.CultureInfo.InvariantCulture), StringComparison.Ordinal)),
            Vxlan with { DestinationPort = other }, "input") is not null == (one == other)));

    private static Ruleset Rules(string policy, string expressions, string sets = "") => Ruleset.Parse($$$"""
        {"nftables":[{"metainfo":{"json_schema_version":1}},{"table":{"family":"inet","name":"guard","handle":1}},{{{sets}}}
        {"chain":{"family":"inet","table":"guard","name":"input","handle":1,"type":"filter","hook":"input","prio":0,"policy":"{{{policy}}}"}},
        {"rule":{"family":"inet","table":"guard","chain":"input","handle":7,"expr":[{{{expressions}}}]}}]}
        """);
}
