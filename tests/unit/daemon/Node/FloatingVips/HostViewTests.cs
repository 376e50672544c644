using System.Net;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.UnitTests.Daemon.FloatingVips;

public sealed class HostViewTests
{
    private static readonly LinkAddress Fixed = new() { Interface = 2, Address = IPAddress.Parse("192.0.2.1"), PrefixLength = 24 };
    private static readonly LinkAddress Own = Floating("192.0.2.100"), Other = Floating("192.0.2.101");

    [Fact]
    public void Another_floating_VIP_that_starts_is_no_change_of_the_interface() =>
        Assert.Equal(Describe(Fixed, Own), Describe(Fixed, Own, Other));

    [Fact]
    public void The_loss_of_its_own_address_or_of_the_hosts_is_one()
    {
        Assert.NotEqual(Describe(Fixed, Own, Other), Describe(Fixed, Other));
        Assert.NotEqual(Describe(Fixed, Own, Other), Describe(Own, Other));
    }

    private static LinkAddress Floating(string address) =>
        Fixed with { Address = IPAddress.Parse(address), Protocol = VrrpInterface.VirtualProtocol };

    private static string Describe(params LinkAddress[] addresses) =>
        new HostView([new() { Index = 2, Name = "eth0" }], new(addresses), new(new HashSet<IPNetwork>())).Describe("eth0", [Own.Address]);
}
