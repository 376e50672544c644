using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

public sealed class AllPortsTests
{
    [Fact]
    public async Task The_option_is_refused_while_a_node_would_ignore_it()
    {
        await using var fixture = await RegistryFixture.StartAsync(nodes: 1);
        await fixture.NetworkAsync();
        await fixture.ServiceAsync("web", "net", "8080:80");
        await fixture.Registry.Nodes.RegisterAsync(
            RegistryFixture.Node(2) with { Version = "0.1.0", Features = [NewCapabilities.VipSettingsFeature] });

        var refusal = await Assert.ThrowsAsync<RegistryException>(
            () => fixture.Registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { AllPorts = true }));

        Assert.Equal("node-too-old", refusal.Error.Code);
    }
}
