using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Podman;

/// <summary>A container on an overlay network and on one of podman's bridges.</summary>
public sealed class PodmanBridgeTests(PodmanCluster world) : IClassFixture<PodmanCluster>
{
    [Fact]
    public void The_bridge_has_the_default_route_and_its_port_answers_in_either_order()
    {
        var host = world.Hosts[0];
        host.Run("network", "create", "--disable-dns", "--subnet", "10.89.37.0/24", "bridged").Succeeded();
        foreach (var networks in new[] { "app-web,bridged", "bridged,app-web" })
        {
            host.Run("run", "-d", "--name", "both", "--hostname", "both", "--network", networks, "-p", "8080:80", PodmanCluster.Image,
                "sh", "-c", PodmanCluster.Serve).Succeeded();
            var pid = host.Run("inspect", "-f", "{{.State.Pid}}", "both").Succeeded().Text;

            Assert.Contains("via 10.89.37.1",
                Commands.Run("nsenter", $"--net=/proc/{pid}/ns/net", "ip", "route", "get", Cluster.OutsideAddress).Output,
                StringComparison.Ordinal);
            Wait.Until("the port answers outside",
                () => Commands.In(world.Cluster.Outside, "curl", "-s", "-m", "2", $"http://{host.Node.Address}:8080/").Text == "both");
            host.Run("rm", "--force", "--time", "0", "both").Succeeded();
        }
    }
}
