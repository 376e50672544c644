using System.Net;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.UnitTests.Vip.Balancers;

public sealed class FlowRulesTests
{
    private const uint BothTranslated = 3 << 4;

    private static readonly VipNetwork Empty =
        new() { Id = "n", Name = "n", Vni = 1, Netns = "n", Subnet4 = IPNetwork.Parse("10.7.0.0/24") };

    [Fact]
    public void New_TCP_services_share_one_later_search_and_a_UDP_service_gets_one_at_once()
    {
        var (rules, services) = (new FlowRules(Empty), new List<VipService>());

        Assert.Equal(FlowScope.None, Add(VipPort.Tcp, second: 0));
        Assert.Equal(FlowScope.None, Add(VipPort.Tcp, second: 0.5));
        Assert.Equal(FlowScope.Containers, rules.Update(rules.Network, At(1)));
        Assert.Equal(FlowScope.None, rules.Update(rules.Network, At(2)));
        Assert.Equal(FlowScope.None, Add(VipPort.Tcp, second: 3));
        Assert.Equal(FlowScope.Containers, Add(VipPort.Udp, second: 3));
        Assert.Equal(FlowScope.None, rules.Update(rules.Network, At(9)));

        static DateTimeOffset At(double second) => DateTimeOffset.UnixEpoch.AddSeconds(second);

        FlowScope Add(byte protocol, double second)
        {
            var vip = new IPAddress([10, 7, 0, (byte)(services.Count + 2)]);
            services.Add(new() { Id = $"{vip}", Name = $"{vip}", Addresses = [vip], Ports = [new(protocol, 80, 80)] });
            return rules.Update(Empty with { Services = [.. services] }, At(second));
        }
    }

    [Fact]
    public void A_flow_that_is_masqueraded_with_the_nodes_address_ends_with_that_address()
    {
        var (vip, backend) = (IPAddress.Parse("10.7.0.2"), IPAddress.Parse("10.7.0.9"));
        var server = new RealServer { EndpointId = "e", Address4 = backend, Weight = 1 };
        var network = Empty with { Services = [new() { Id = "s", Name = "s", Addresses = [vip], RealServers = [server] }] };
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
