using OverlayNet.ClusterTests.Harness;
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

        host.Run("run", "-d", "--name", "own-dns", "--network", "app", "--dns", "10.5.0.53", PodmanCluster.Image, "sleep", "600")
            .Succeeded();
        Wait.Until("doctor reports the option that podman has dropped",
            () => Worker.TryCli("doctor", "--quick").Output.Contains("dropped --dns 10.5.0.53", StringComparison.Ordinal));
    }
}
