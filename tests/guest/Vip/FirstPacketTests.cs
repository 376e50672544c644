using OverlayNet.GuestTests.Framework;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;

namespace OverlayNet.GuestTests.Vip;

/// <summary>A new container's first packet works with IPVS and with the kernel's WireGuard too.</summary>
[Trait(GuestKernel.Needs, GuestKernel.Speed)]
public sealed class FirstPacketTests
{
    [Fact]
    public void The_first_container_of_a_node_reaches_everything_at_once_on_an_encrypted_network()
    {
        using var cluster = Cluster.Start(2);
        var (one, two) = (cluster.Nodes[0], cluster.Nodes[1]);
        EncryptedCluster.UntilKeys(one);
        using var network = new FirstPacketNetwork(cluster, one, ["ipvs", "auto"], "--encrypted");

        network.AssertAllAnswered(cluster.Attach("client", two, network.Name).Exec(FirstPacketNetwork.Client, network.Targets).Output);

        var connections = Commands.In(two.NetworkNamespace(network.Name), "ipvsadm", "-Lnc").Succeeded().Lines;
        Assert.Contains(connections, line => line.StartsWith("TCP", StringComparison.Ordinal));
        Assert.Contains(connections, line => line.StartsWith("UDP", StringComparison.Ordinal));
        Assert.False((bool)two.Get("/v1/tunnel")["userspace"]!);
    }
}
