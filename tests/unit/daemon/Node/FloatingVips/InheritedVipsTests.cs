using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Planners;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.UnitTests.Daemon.FloatingVips;

/// <summary>Which floating VIPs in plain VRRP a new process continues to hold.</summary>
public sealed class InheritedVipsTests
{
    private static readonly IPAddress Address = IPAddress.Parse("192.0.2.100");
    private static readonly Link[] Links = [new() { Index = 2, Name = "eth0" }, new() { Index = 3, Name = "vrrp4", Parent = 7 }];

    /// <param name="downSeconds">Since the last renewal, rounded down as by the kernel.</param>
    [Theory]
    [InlineData(100, 0, true)]
    [InlineData(100, 3, true)]
    [InlineData(100, 4, false)]
    [InlineData(30, 0, true)]
    [InlineData(30, 1, false)]
    [InlineData(10, 0, false)]
    public void It_resumes_only_within_the_master_down_interval(int intervalCs, int downSeconds, bool resumes)
    {
        var plan = Plan(intervalCs);
        var left = VrrpRestart.AddressLifetime(plan.Members[0].Config) - TimeSpan.FromSeconds(downSeconds);

        Assert.Equal(resumes, Resumes(plan, Fresh with { ValidLifetime = left }));
    }

    [Fact]
    public void It_does_not_resume_with_an_address_that_is_not_as_planned_or_on_an_unfit_node()
    {
        var plan = Plan();
        Assert.True(Resumes(plan, Fresh));
        // As release 0.3 leaves it when it is killed.
        Assert.False(Resumes(plan, Fresh with { ValidLifetime = null }));
        Assert.False(Resumes(plan, Fresh with { Protocol = 0 }));
        Assert.False(Resumes(plan, Fresh with { PrefixLength = 32 }));
        Assert.False(Resumes(plan, Fresh with { Interface = 3 }));
        Assert.False(Resumes(plan with { Members = [plan.Members[0] with { AddressInterface = "vrrp4" }] }, Fresh with { Interface = 3 }));
        Assert.False(Resumes(plan with { Unfit = "the node is drained" }, Fresh));
    }

    [Fact]
    public void A_set_that_starts_later_does_not_resume()
    {
        var plan = Plan();
        var inherited = new InheritedVips([plan], Links, [Fresh], _ => true);

        Assert.Same(plan, Assert.Single(inherited.ForgetPlain()));
        Assert.False(inherited.Resumes(plan));
    }

    private static LinkAddress Fresh => new()
    {
        Interface = 2,
        Address = Address,
        PrefixLength = 24,
        Protocol = VrrpInterface.VirtualProtocol,
        ValidLifetime = TimeSpan.FromSeconds(9),
    };

    private static bool Resumes(FloatingVipPlan plan, LinkAddress address) =>
        new InheritedVips([plan], Links, [address], VrrpInterface.IsVirtual).Resumes(plan);

    private static FloatingVipPlan Plan(int intervalCs = 100) => new()
    {
        Set = "front",
        Vips = [VipOptions.Set.Defaults with { Mode = FloatingVipMode.Vrrp }],
        Fingerprint = "",
        Settings = "",
        Priority = 100,
        Peers = [],
        Members =
            [new("eth0", new VrrpConfig { VirtualRouterId = 51, AdvertisementIntervalCs = intervalCs, Addresses = [new(Address, 24)] })],
        Macvlans = [],
        Gate = new FenceGateConfig { Name = "front", Interfaces = ["eth0"], Addresses = [Address], Advertisements = [] },
    };
}
