using OverlayNet.Contracts;

namespace OverlayNet.UnitTests.Vip.Balancers;

public sealed class EffectiveSchedulersTests
{
    private static readonly Service Web = new() { Id = "s", Name = "web", NetworkId = "n", Scheduler = "wlc" };
    private static readonly ServicePort[] Published = [new() { Port = 80, Target = 80, Published = 8080 }];

    [Theory]
    [InlineData("wrr")]
    [InlineData("rr")]
    [InlineData("mh")]
    public void A_scheduler_that_counts_nothing_applies_everywhere(string scheduler) => Assert.Equal(scheduler,
        EffectiveSchedulers.Describe(Web with { Scheduler = scheduler, Ports = Published }, isBehindFloatingVip: true, withoutIpvs: null));

    [Fact]
    public void Only_containers_on_nodes_with_IPVS_get_a_scheduler_that_counts()
    {
        Assert.Equal("wlc (wrr for hosts)", EffectiveSchedulers.Describe(Web, false, []));
        Assert.Equal("wlc (wrr for containers on node2, hosts)", EffectiveSchedulers.Describe(Web, false, ["node2"]));
        Assert.Equal("wlc (wrr for hosts, published ports, floating VIPs)",
            EffectiveSchedulers.Describe(Web with { Ports = Published }, true, []));
        Assert.Equal("wlc (wrr for all clients)", EffectiveSchedulers.Describe(Web, true, null));
    }

    [Fact]
    public void External_backends_rule_out_IPVS() => Assert.Equal("wlc (wrr for all clients)",
        EffectiveSchedulers.Describe(Web with { Backends = [new() { Host = "192.0.2.31" }] }, false, []));

    [Fact]
    public void Affinity_is_a_hash_for_outside_clients() => Assert.Equal("wlc (wrr for hosts; mh for floating VIPs)",
        EffectiveSchedulers.Describe(Web with { AffinitySeconds = 60 }, true, []));
}
