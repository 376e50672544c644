using OverlayNet.RuntimeTests.Cni;
using OverlayNet.RuntimeTests.Podman;

namespace OverlayNet.RuntimeTests.Trixie;

/// <summary>The lifecycle scenario with podman 5 and netavark.</summary>
[Trait("Category", "Soak")]
public sealed class NetavarkLifecycleTests(CniCluster world) : PodmanLifecycleScenario(world), IClassFixture<CniCluster>
{
    [Fact]
    public void Traffic_follows_labels_health_pauses_and_stops()
    {
        using var host = new NetavarkHost(Worker);
        host.Run("network", "create", "-d", "overlaynet", "-o", "network=app", "app").Succeeded();
        host.Run("network", "create", "-d", "overlaynet", "-o", "network=app", "-o", "service=web", "front").Succeeded();
        using var api = host.Serve(Socket);
        Check(arguments => host.Run(arguments));
    }
}
