using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.UnitTests.Daemon.Runtimes;

public sealed class NetworkMatchTests
{
    [Theory]
    [InlineData("FD00:0001::/64", "fd00:1:0::1", null)]
    [InlineData("fd00:2::/64", null, "subnet-differs")]
    [InlineData("fd00:1::/64", "fd00:1::2", "gateway-differs")]
    public void IPv6_addresses_are_compared_in_any_spelling(string subnet, string? gateway, string? code)
    {
        var (subnet6, gateway6) = (IPNetwork.Parse("fd00:1::/64"), IPAddress.Parse("fd00:1::1"));
        var network = NetworkOptions.Set.Defaults with { Subnet6 = subnet6, Gateway6 = gateway6 };

        Assert.Equal(code, NetworkMatch.Mismatch(new() { Name = "app", Subnet6 = subnet, Gateway6 = gateway }, network)?.Code);
    }
}
