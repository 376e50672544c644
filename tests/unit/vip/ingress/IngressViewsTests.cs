using System.Net;
using System.Net.Sockets;
using OverlayNet.Vip;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.UnitTests.Vip.Ingress;

/// <summary>What comes from outside is balanced as what comes to the VIP.</summary>
public class IngressViewsTests
{
    private static readonly RealServer Here = new()
    {
        EndpointId = "here",
        Address4 = IPAddress.Parse("10.0.0.5"),
        Weight = 8,
        Local = true,
    };
    private static readonly RealServer Elsewhere = new() { EndpointId = "elsewhere", Address4 = IPAddress.Parse("10.0.0.6"), Weight = 2 };

    private static VipNetwork Network(VipService service) => new()
    {
        Id = "n",
        Name = "net",
        Vni = 1,
        Netns = "on-a-net",
        Subnet4 = IPNetwork.Parse("10.0.0.0/24"),
        Services = [service],
    };

    private static IEnumerable<VipNetwork> Views(VipNetwork network) => IngressViews.Of(network, Publications.Of(network), []);

    private static VipService Service(params VipPort[] ports) =>
        new()
        {
            Id = "s",
            Name = "web",
            Addresses = [IPAddress.Parse("10.0.0.2")],
            Ports = ports,
            DrainSeconds = 7,
            RealServers = [Here, Elsewhere],
        };

    [Fact]
    public void Each_published_port_is_a_way_in_with_the_services_own_servers()
    {
        var ways = Views(
            Network(Service(new VipPort(VipPort.Tcp, 80, 80, 8080), new VipPort(VipPort.Udp, 53, 53, 8080),
                new VipPort(VipPort.Tcp, 443, 443)))).ToList();
        Assert.Equal(["tcp", "udp", "host"], ways.Select(way => way.Entrance!.Name));
        var web = Assert.Single(ways[0].Services);
        Assert.Equal((new VipPort(VipPort.Tcp, 8080, 80), 7, "wrr"), (Assert.Single(web.Ports), web.DrainSeconds, web.Scheduler));
        Assert.Equal([Here, Elsewhere], web.RealServers);
        Assert.Equal(53, Assert.Single(Assert.Single(ways[1].Services).Ports).Target);
    }

    [Fact]
    public void Affinity_is_by_a_hash_that_all_nodes_share()
    {
        var way = Views(Network(Service(new VipPort(VipPort.Tcp, 80, 80, 8080)) with { AffinitySeconds = 60 })).First();
        Assert.Equal(("mh", 0), (way.Services[0].Scheduler, way.Services[0].AffinitySeconds));
    }

    [Fact]
    public void With_the_policy_local_a_floating_VIP_needs_other_nodes_only_for_what_this_one_cannot_serve()
    {
        var far = Elsewhere with { Address6 = IPAddress.Parse("fd00::6") };
        var both = Here with { Address6 = IPAddress.Parse("fd00::5") };

        Assert.Equal(far with { Weight = 0, Standby = true }, Planned(both));
        Assert.Equal(far with { Skips = AddressFamily.InterNetwork }, Planned(both with { Skips = AddressFamily.InterNetworkV6 }));
        Assert.Equal(far, Planned(both with { Weight = 0 }));

        RealServer Planned(RealServer local) => Views(Network(Service() with
        {
            PublishesLocally = true,
            Fronts = [new(IPAddress.Parse("192.0.2.100"), VipPort.Tcp, 80, 80)],
            RealServers = [local, far],
        })).First().Services[0].RealServers[1];
    }

    [Fact]
    public void Policies_leave_the_servers_of_this_node()
    {
        foreach (var port in new[] { new VipPort(VipPort.Tcp, 80, 80, 8080, PublishHostOnly: true),
            new VipPort(VipPort.Tcp, 80, 80, 8080, PublishLocalOnly: true) })
            Assert.Equal([Here, Elsewhere with { Weight = 0, Standby = true }],
                Views(Network(Service(port))).First().Services[0].RealServers);
        Assert.False(
            Publications.Any(
                Network(Service(new VipPort(VipPort.Tcp, 80, 80, 8080, PublishHostOnly: true)) with { RealServers = [Elsewhere] })));
    }

    [Fact]
    public void A_floating_address_of_each_family_is_one_way_in()
    {
        var service = Service() with
        {
            Fronts = [new VipFront(IPAddress.Parse("192.0.2.9"), VipPort.Tcp, 80, 8080),
            new VipFront(IPAddress.Parse("2001:db8::9"), VipPort.Tcp, 80, 8080)]
        };
        Assert.Equal(new VipPort(VipPort.Tcp, 80, 8080),
            Assert.Single(Assert.Single(Views(Network(service)).First().Services).Ports));
    }
}
