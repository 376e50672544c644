using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

public sealed class AllPortsTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_option_is_refused_while_a_node_would_ignore_it(bool ports)
    {
        await using var fixture = await RegistryFixture.StartAsync(nodes: 1);
        await fixture.NetworkAsync();
        await fixture.ServiceAsync("web", "net", "8080:80");
        await fixture.Registry.Nodes.RegisterAsync(
            RegistryFixture.Node(2) with { Version = "0.1.0", Features = [NewCapabilities.VipSettingsFeature] });

        var refusal = await Assert.ThrowsAsync<RegistryException>(
            () => fixture.Registry.Services.UpdateAsync("web", null, ports
                ? new ServiceUpdateRequest { AllPorts = true }
                : new ServiceUpdateRequest { AllAddresses = true, EndpointMode = EndpointMode.Dnsrr, Ports = ["80"] }));

        Assert.Equal("node-too-old", refusal.Error.Code);
    }
}
