using System.Net;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Import.Keepalived;

namespace OverlayNet.UnitTests.Input;

/// <summary>Long blocklists and allowlists in the firewall of a keepalived host.</summary>
public sealed class FirewallListTests
{
    private static readonly string[] Verdicts = ["DROP", "ACCEPT", "RETURN", "LOG"];

    [Theory]
    [InlineData("10.0.0.", "0.0.0.0/0")]
    [InlineData("::ffff:0:10.0.0.", "::/0")]
    public void Lists_admit_the_clients_that_their_single_rules_admit(string prefix, string all)
    {
        var random = new Random(47);
        for (var round = 0; round < 60; round++)
        {
            var lists = Enumerable.Range(0, 5).Select(_ => (Verdict: Verdicts[random.Next(4)], Port: 80 + (random.Next(4) / 3),
                Hosts: random.GetItems([.. Enumerable.Range(0, 200)], random.Next(1, 60)))).ToList();
            var policy = Verdicts[random.Next(2)];

            var allowed = Allowed(Saved(all, policy, lists.SelectMany(list => list.Hosts,
                (list, host) => $"-s {IPAddress.Parse(prefix + host)} -p tcp --dport {list.Port} -j {list.Verdict}")), all)!;

            Assert.All(Enumerable.Range(0, 256), host => Assert.Equal(
                lists.Find(list => list is { Port: 80, Verdict: not "LOG" } && list.Hosts.Contains(host)).Verdict
                    is var verdict && (verdict is null or "RETURN" ? policy : verdict) == "ACCEPT",
                allowed.Subnets.Exists(subnet => subnet.Contains(IPAddress.Parse(prefix + host)))));
        }
    }

    [Theory]
    [InlineData("DROP", "DROP", "192.0.2.0/24")]
    [InlineData("ACCEPT", "ACCEPT", "0.0.0.0/0")]
    [InlineData("ACCEPT", "DROP", null)]
    public void The_work_for_a_server_does_not_grow_with_a_list(string policy, string verdict, string? expected) =>
        AssertConstant(count => Saved("", policy,
            [.. Enumerable.Range(0, 3 * count).Select(n => $"-s {Address(n)} -j {verdict}"), "-s 192.0.2.0/24 -j ACCEPT"]), expected);

    /// <param name="rules">Repeated with a number for #, and an address for @.</param>
    [Theory]
    [InlineData("-s @ -j DROP;-s @ -j REJECT")]
    [InlineData("-s @ -p tcp --dport 80 -j DROP;-s @ -p tcp --dport 443 -j DROP")]
    [InlineData("-p tcp -m multiport --dports 1#0,2#0 -j DROP")]
    [InlineData("-d @/30 -p tcp --dport 80 -j DROP;-p tcp --dport 1#0 -j ACCEPT")]
    public void Interleaved_lists_and_rules_for_other_servers_add_no_work(string rules) => AssertConstant(count => Saved("", "DROP",
    [
        .. Enumerable.Range(0, count).SelectMany(n => rules.Replace("#", $"{n}").Replace("@", Address(n)).Split(';')),
        "-s 192.0.2.0/24 -j ACCEPT",
    ]));

    [Theory]
    [InlineData("{'match': {'op': '==', 'left': ADDRESS, 'right': '@s'}}, {'accept': null}", "'@'")]
    [InlineData("{'match': {'op': '==', 'left': {'concat': [ADDRESS, PORT]}, 'right': '@s'}}, {'accept': null}", "{'concat': ['@', 80]}")]
    [InlineData("{'vmap': {'key': ADDRESS, 'data': '@s'}}", "['@', {'accept': null}]")]
    public void A_server_is_looked_up_in_sets_and_maps(string statements, string element) => AssertConstant(count =>
    {
        var elements = Enumerable.Range(0, count).Select(Address).Append("203.0.113.1").Select(one => element.Replace("@", one));
        return Ruleset.Parse($$"""
            {'nftables': [{'set': {'family': 'ip', 'table': 't', 'name': 's', 'elem': [{{string.Join(',', elements)}}] } },
            {'chain': {'family': 'ip', 'table': 't', 'name': 'c', 'hook': 'input', 'policy': 'drop'} },
            {'rule': {'family': 'ip', 'table': 't', 'chain': 'c', 'handle': 1, 'expr': [{'match': {'op': '==',
            'left': {'payload': {'protocol': 'ip', 'field': 'saddr'} }, 'right': {'prefix': {'addr': '192.0.2.0', 'len': 24} } } },
            {{statements}}] } }] }
            """.Replace("ADDRESS", "{'payload': {'protocol': 'ip', 'field': 'daddr'}}")
            .Replace("PORT", "{'payload': {'protocol': 'tcp', 'field': 'dport'}}").Replace('\'', '"'));
    });

    [Fact]
    public void Chains_for_other_servers_add_no_work() => AssertConstant(count => HostFirewall.Parse("host",
    [
        ("rules", "*filter\n:INPUT DROP\n" + string.Concat(Enumerable.Range(0, count).Select(Address).Append("203.0.113.1").Select(
            (one, n) => $":t{n} -\n-A INPUT -j t{n}\n-A t{n} -s 192.0.2.0/24 -d {one} -j ACCEPT\n-A t{n} -j RETURN\n")) + "COMMIT"),
    ], [])[0].Ruleset);

    private static string Address(int n) => $"10.{n / 250}.{n % 250}.8";

    private static void AssertConstant(Func<int, Ruleset> rulesOf, string? expected = "192.0.2.0/24")
    {
        Assert.InRange(Allocated(rulesOf(1000)) / Allocated(rulesOf(100)), 0.5, 1.5);

        double Allocated(Ruleset rules)
        {
            Allowed(rules, "0.0.0.0/0");
            var before = GC.GetAllocatedBytesForCurrentThread();
            Assert.Equal(expected, Allowed(rules, "0.0.0.0/0")?.Subnets.Single().ToString());
            return GC.GetAllocatedBytesForCurrentThread() - before;
        }
    }

    private static Ruleset Saved(string all, string policy, IEnumerable<string> rules) => HostFirewall.Parse("host",
        [(all == "::/0" ? "rules.v6" : "rules", $"*filter\n:INPUT {policy}\n-A INPUT {string.Join("\n-A INPUT ", rules)}\nCOMMIT")], [])[0]
        .Ruleset;

    private static AllowedClients? Allowed(Ruleset rules, string all)
    {
        var server = FilteredPacket.Outside(all == "::/0");
        return AllowedClients.Of(IPNetwork.Parse(all), [new(rules, new(server, server, FilteredPacket.Tcp, 50000, 80), "input")]);
    }
}
