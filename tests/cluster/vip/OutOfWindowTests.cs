using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>A segment that conntrack rejects is not translated, and the namespace that it then reaches resets the connection.</summary>
public sealed class OutOfWindowTests
{
    // Gives an answer's first two transmissions sequence numbers of which one is far ahead.
    private const string Displace = """
        table inet displace { chain out { type filter hook output priority 0;
            tcp sport 80 tcp flags psh tcp sequence set numgen inc mod 3 map { 0 : 0, 1 : 2147483648 }; }; }
        """;

    [Fact]
    public void A_segment_outside_the_window_does_not_reset_a_translated_connection()
    {
        using var lab = new ServiceCluster();
        lab.Do("service create --network app --vip 10.65.0.200 --vip6 fd00:65::200 --balancer nft --port 8080:80 --health none web");
        var backend = lab.Backend("web1", lab.One, "web");
        var client = lab.Cluster.Attach("client", lab.Two, "app");
        (string From, string To)[] routes =
        [
            (client.Netns, "10.65.0.200:80"), (client.Netns, "[fd00:65::200]:80"),
            (lab.Two.Netns, "10.65.0.200:80"), (lab.Cluster.Outside, "192.0.2.2:8080"),
        ];
        foreach (var (from, to) in routes)
            lab.Reaches(from, to, "web1");

        Commands.AsRootIn(backend.Netns, "nft", Displace).Succeeded();

        Assert.All(routes, route => Assert.Equal("web1", lab.Ask(route.From, route.To)[0]));
    }
}
