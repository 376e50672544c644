using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.ClusterTests.Vip;

public sealed class DefaultRouteChangeTests
{
    [Fact]
    public void A_UDP_backend_sees_its_clients_as_soon_as_its_default_route_has_moved_to_the_services_network()
    {
        // No resync comes to help.
        using var lab = new ServiceCluster("agent.resync: 10m");
        string[] ports = ["192.0.2.1:8080", "192.0.2.2:8080"];
        lab.Do("network create --subnet 10.66.0.0/24 other");
        lab.Do("service create --network app --keep-client-address --port 8080:80 --port 8080:80/udp web");
        var backend = lab.Cluster.Attach("web1", lab.Two, "other");
        backend.Attach("app", "web", "--interface", "eth1");
        Serve(backend);
        Array.ForEach(ports, port => lab.Reaches(lab.Cluster.Outside, port, "web1"));
        Assert.All(ports, port => Assert.StartsWith("10.65.0.", Seen(port), StringComparison.Ordinal));

        lab.Two.Cli("detach", "--network", "other", "--netns", backend.NetnsPath);

        Assert.All(ports, port => Assert.Equal(OutsideAddress, Seen(port)));

        string Seen(string port) => lab.Ask(lab.Cluster.Outside, port, udp: true)[1];
    }
}
