using OverlayNet.GuestTests.Framework;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;

namespace OverlayNet.GuestTests.Tunnel;

[Trait(GuestKernel.Needs, GuestKernel.Speed)]
public sealed class KernelCaptureTests
{
    [Fact]
    public void A_service_is_captured_through_IPVS_and_the_kernels_WireGuard()
    {
        using var bed = new EncryptedCluster(2);
        bed.Manager.Cli("service", "create", "--network", "app", "--port", "80", "--balancer", "ipvs", "shop");
        bed.Cluster.AddBackend("shop1", bed.Cluster.Nodes[1], "app", "shop");
        Wait.Until("shop answers", () => bed.Client.Exec("curl", "-sf", "-m", "5", "http://shop/").Code == 0);
        using var capture = new RunningCapture(bed.Manager, "--service", "shop", "--filter", "tcp port 80");

        CaptureBed.Get(bed.Client.Netns, $"http://{bed.Server.Address}/other");
        CaptureBed.Get(bed.Client.Netns, "http://shop/own");

        capture.Says("/own").EndHealthy();
        Assert.Equal(["client", "app/vxlan", "wireguard"], capture.PointsOf("/own"));
        Assert.Empty(capture.PointsOf("/other"));
    }
}
