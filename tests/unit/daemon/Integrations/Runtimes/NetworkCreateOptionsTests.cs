using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Runtimes.Docker;

namespace OverlayNet.UnitTests.Daemon.Runtimes;

public sealed class NetworkCreateOptionsTests
{
    private static readonly List<IpamData> Four = [new() { Pool = "10.1.0.0/24", Gateway = "10.1.0.9/24" }];
    private static readonly List<IpamData> Six = [new() { Pool = "fd01::/64" }];

    [Fact]
    public void Every_supported_option_reaches_the_request()
    {
        var request = NetworkCreateOptions.All("id", new()
        {
            ["overlaynet.network"] = "app",
            ["encrypted"] = "",
            ["com.docker.network.driver.mtu"] = "1300",
            ["overlaynet.vni"] = "77",
        }, Four, Six);

        Assert.Equal(("app", true, 1300, 77), (request.Name, request.Encrypted, request.Mtu, request.Vni));
        Assert.Equal(("10.1.0.0/24", "10.1.0.9", "fd01::/64"), (request.Subnet, request.Gateway, request.Subnet6));
    }

    [Fact]
    public void An_unknown_option_is_refused_only_when_the_network_is_created()
    {
        Dictionary<string, string> options = new() { ["colour"] = "red" };

        Assert.Equal("colour", Assert.Throws<RegistryException>(() => NetworkCreateOptions.All("id", options, Four, null)).Error.Field);
        Assert.Equal("10.1.0.0/24", NetworkCreateOptions.Essentials("id", options, Four).Subnet);
    }

    [Fact]
    public void Exactly_one_IPv4_subnet_is_needed()
    {
        Assert.Equal("ipv4", Assert.Throws<RegistryException>(() => NetworkCreateOptions.All("id", [], [], Six)).Error.Field);
        Assert.Equal("10.2.0.0/24", Assert.Throws<RegistryException>(
            () => NetworkCreateOptions.All("id", [], [.. Four, new() { Pool = "10.2.0.0/24" }], null)).Error.Value);
    }
}
