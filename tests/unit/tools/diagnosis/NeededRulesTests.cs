using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Output;

namespace OverlayNet.UnitTests.Tools.Diagnosis;

/// <summary><c>firewall show --from</c>.</summary>
public sealed class NeededRulesTests
{
    private static readonly FirewallReport Needs = new()
    {
        ClusterSubnet = "10.0.0.0/24",
        Members = ["10.0.0.1", "10.0.1.2"],
        Ports = [new("tcp", 7373, "API", ClusterOnly: true), new("udp", 7374, "WireGuard", ClusterOnly: false)],
    };

    [Fact]
    public void Each_firewall_limits_only_the_clusters_own_ports()
    {
        var sources = ClusterSources.Parse(["subnet", "members", "fd00::/64"], Needs);

        Assert.Equal(["10.0.0.0/24", "10.0.1.2/32", "fd00::/64"], sources.Select(source => $"{source}"));
        IEnumerable<string>[] firewalls =
            [NeededRules.Nft(Needs, sources, null), NeededRules.Ufw(Needs, sources), NeededRules.Firewalld(Needs, sources)];
        foreach (var rules in firewalls)
        {
            var api = rules.Where(rule => rule.Contains("7373", StringComparison.Ordinal)).ToList();
            Assert.All(api, rule => Assert.Contains(sources, source => rule.Contains($"{source}", StringComparison.Ordinal)));
            Assert.All(sources, source => Assert.Contains(api, rule => rule.Contains($"{source}", StringComparison.Ordinal)));
            Assert.DoesNotContain("10.0.", rules.Single(rule => rule.Contains("7374", StringComparison.Ordinal)), StringComparison.Ordinal);
        }
    }

    [Theory]
    [InlineData("subnet", "lock out the node at 10.0.1.2")]
    [InlineData("10.0.0.1/8", "no source")]
    [InlineData("x'; reboot", "no source")]
    public void A_source_that_is_invalid_or_leaves_a_node_out_is_refused(string value, string reason) => Assert.Contains(reason,
        Assert.Throws<CommandFailure>(() => ClusterSources.Parse([value], Needs)).Message, StringComparison.Ordinal);
}
