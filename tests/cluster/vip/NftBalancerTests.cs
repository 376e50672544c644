using System.Net;
using OverlayNet.Kernel;
using OverlayNet.TestHarness;
using OverlayNet.Vip;
using OverlayNet.Vip.Balancers.Nft;

namespace OverlayNet.ClusterTests.Vip;

public sealed class NftBalancerTests
{
    [Fact]
    public void A_new_container_takes_no_visit_to_the_others_until_a_resync()
    {
        using var cluster = Cluster.Lay(1);
        var (first, second) = (cluster.AddContainer("first", cluster.Nodes[0]), cluster.AddContainer("second", cluster.Nodes[0]));
        var network = new VipNetwork
        {
            Id = "app",
            Name = "app",
            Vni = 7,
            Netns = cluster.Nodes[0].Netns,
            Subnet4 = IPNetwork.Parse("10.5.0.0/24"),
            Services = [new VipService { Id = "web", Name = "web", Addresses = [IPAddress.Parse("10.5.0.2")] }],
            ContainerServices = [],
            Tasks = [TaskOf(first.Netns, "10.5.0.3")],
        };
        using var balancer = new NftBalancer();
        Assert.Empty(balancer.Apply(new VipConfig { Networks = [network] }).Errors);
        // A visit now fails, and so shows in the report.
        NamedNamespaces.Delete(first.Netns);
        var both = new VipConfig { Networks = [network with { Tasks = [.. network.Tasks, TaskOf(second.Netns, "10.5.0.4")] }] };

        var change = balancer.Apply(both with { Compared = new HashSet<string>() });
        var resync = balancer.Apply(both);

        Assert.Empty(change.Errors);
        Assert.Equal(NamedNamespaces.PathOf(first.Netns), Assert.Single(resync.Errors).Where);
    }

    private static VipTask TaskOf(string netns, string address) => new()
    {
        EndpointId = netns,
        NetnsPath = NamedNamespaces.PathOf(netns),
        Interface = "eth0",
        BridgePort = "",
        Address4 = IPAddress.Parse(address),
    };
}
