using OverlayNet.TestHarness.Tunnels;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Federation;

/// <summary>Routine operations while the traffic between two clusters passes through gateways.</summary>
public sealed class GatewayTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Rotating_the_keys_of_gateways_and_of_the_nodes_behind_them_loses_no_datagram(bool onBothSides) =>
        Gateways.RotateKeysWithoutLoss(onBothSides);

    [Fact]
    public void A_restart_behind_a_gateway_loses_no_datagram()
    {
        using var sites = new Sites(1, 2);
        var (home, other) = (sites[1], sites[2]);
        var vip = Gateways.Use(sites);
        var sender = home.Client.Start(Eavesdropper.Datagrams, "send", vip).Says("running");

        home.Manager.Kill();
        home.Manager.Start();

        Converge(home.Manager, home.Nodes);
        home.UntilWay(other, "gateway");
        Assert.Matches(Gateways.NoneLost, sender.End());
    }
}
