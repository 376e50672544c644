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
    public void The_work_for_a_server_does_not_grow_with_a_list(string policy, string verdict, string? expected)
    {
        Assert.InRange(Allocated(3000) / Allocated(300), 0.5, 1.5);

        double Allocated(int count)
        {
            var rules = Saved("", policy,
                [.. Enumerable.Range(0, count).Select(n => $"-s 10.{n / 250}.{n % 250}.9 -j {verdict}"), "-s 192.0.2.0/24 -j ACCEPT"]);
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
