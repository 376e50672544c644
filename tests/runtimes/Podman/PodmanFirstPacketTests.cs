using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Podman;

/// <summary>The first packet of a container that podman starts through the CNI plugin works.</summary>
public sealed class PodmanFirstPacketTests(PodmanCluster world) : IClassFixture<PodmanCluster>
{
    [Fact]
    public void A_new_container_reaches_everything_at_once_on_either_host()
    {
        using var network = new FirstPacketNetwork(world.Cluster, world.Cluster.Nodes[1], ["auto", "nft", "ebpf"]);
        foreach (var host in world.Hosts)
        {
            host.AddNetwork(network.Name);
            network.AssertAllAnswered(host.Run(["run", "--rm", "--network", network.Name, "-v", $"{FirstPacketNetwork.Client}:/client:ro",
                PodmanCluster.Image, "/client", .. network.Targets]).Succeeded().Output);
        }
    }
}
