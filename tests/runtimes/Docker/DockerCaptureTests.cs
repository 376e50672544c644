using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

public sealed class DockerCaptureTests(DockerCluster cluster) : IClassFixture<DockerCluster>
{
    [Fact]
    public void A_restarted_container_is_captured_from_its_first_packet()
    {
        var host = cluster.Hosts[1];
        cluster.CreateNetwork("app");
        cluster.Manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        var server = cluster.Cluster.Attach("server", cluster.Manager, "app");
        server.Serve(80);
        host.Run("run", "-d", "--name", "web1", "--network", "app", "--label", "overlaynet.service=web", Images.Busybox, "sh", "-c",
            $"echo >>/starts; wget -qO- http://{server.Address}/start$(wc -l </starts); " +
                $"while sleep 1; do wget -qO- http://{server.Address}/later$(wc -l </starts); done");
        Wait.Until("it has its name", () =>
            cluster.Endpoints("app").Any(endpoint => endpoint.Name == "web1") && server.ServerLog.Length > 0);
        using var endpoint = new RunningCapture(host.Node, "--endpoint", "web1");
        using var service = new RunningCapture(host.Node, "--service", "web");

        host.Run("restart", "-t", "0", "web1");

        // It is a backend only once its labels are known.
        foreach (var (capture, request) in new[] { (endpoint, "GET /start2"), (service, "GET /later2") })
        {
            Assert.Equal(0, capture.Says(request).End());
            Assert.Contains("web1", capture.PointsOf(request));
        }
    }
}
