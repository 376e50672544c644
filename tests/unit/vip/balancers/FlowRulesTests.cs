using System.Net;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.UnitTests.Vip.Balancers;

public sealed class FlowRulesTests
{
    private const uint BothTranslated = 3 << 4;

    [Fact]
    public void A_flow_that_is_masqueraded_with_the_nodes_address_ends_with_that_address()
    {
        var (vip, backend) = (IPAddress.Parse("10.7.0.2"), IPAddress.Parse("10.7.0.9"));
        var server = new RealServer { EndpointId = "e", Address4 = backend, Weight = 1 };
        var network = new VipNetwork
        {
            Id = "n",
            Name = "n",
            Vni = 1,
            Netns = "n",
            Subnet4 = IPNetwork.Parse("10.7.0.0/24"),
            Services = [new() { Id = "s", Name = "s", Addresses = [vip], RealServers = [server] }],
        };
        var rules = new FlowRules(network);
        rules.Update(network, DateTimeOffset.UnixEpoch);
        Assert.False(IsStale("10.7.0.6"));

        Assert.Equal(FlowScope.Network, rules.Update(network with { IngressOnly = true }, DateTimeOffset.UnixEpoch));

        Assert.True(IsStale("10.7.0.6"));
        Assert.False(IsStale("243.0.0.1"));

        bool IsStale(string masquerade) => rules.IsStale(
            new TrackedFlow(new(IPAddress.Parse("192.0.2.254"), vip, VipPort.Udp, 4000, 53),
                new(backend, IPAddress.Parse(masquerade), VipPort.Udp, 53, 4000), BothTranslated, 0, 0, 1), task: null, isFirst: false);
    }
}
