using OverlayNet.GuestTests.Framework;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;

namespace OverlayNet.GuestTests.Vip;

[Trait(GuestKernel.Needs, GuestKernel.Speed)]
public sealed class IpvsPolicyTests
{
    [Fact]
    public void Only_allowed_clients_connect_through_IPVS()
    {
        using var lab = new ServiceCluster();
        PolicyConformance.OnlyAllowedClientsReachTheDatabase(lab, "ipvs");
    }
}

/// <summary>Emulated daemons take minutes.</summary>
[Trait(GuestKernel.Needs, GuestKernel.Stock)]
[Trait("Category", "Soak")]
public sealed class StockPolicyTests
{
    [Fact]
    public void Debians_kernel_agrees_with_the_model_of_a_policy() =>
        ModelProgram.Replay(TimeSpan.FromMinutes(30), "policy", "--settle", "180").Succeeded();
}
