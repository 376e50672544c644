using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>A network must not cut a node off from its name servers.</summary>
public sealed class NameServerSubnetTests : IAsyncLifetime
{
    private RegistryFixture _fixture = null!;

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync(nodes: 1);
        await _fixture.Registry.Nodes.RegisterAsync(RegistryFixture.Node(2) with
        {
            NameServers = [IPAddress.Parse("10.96.0.10"), IPAddress.Parse("10.5.0.1"), IPAddress.Parse("fd05::53")],
        });
    }

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Fact]
    public async Task An_automatic_subnet_avoids_them() =>
        Assert.Equal("10.96.1.0/24", $"{(await _fixture.Registry.Networks.CreateAsync(new() { Name = "app" })).Value.Subnet4}");

    [Theory]
    [InlineData("10.96.0.0/16", null, false, "subnet-overlaps-name-server")]
    [InlineData(null, "fd05::/64", false, "subnet-overlaps-name-server")]
    [InlineData("10.5.0.0/24", null, true, "gateway-is-name-server")]
    public async Task An_explicit_subnet_or_gateway_is_refused(string? subnet, string? subnet6, bool allowOverlap, string code)
    {
        var refusal = await Assert.ThrowsAsync<RegistryException>(() => _fixture.Registry.Networks.CreateAsync(
            new() { Name = "app", Subnet = subnet, Subnet6 = subnet6, AllowOverlap = allowOverlap }));

        Assert.Equal(code, refusal.Error.Code);
        Assert.Empty(_fixture.Registry.Current.Networks);
    }

    [Fact]
    public async Task Their_addresses_are_assigned_only_on_request()
    {
        await _fixture.Registry.Networks.CreateAsync(new() { Name = "app", Subnet = "10.96.0.8/29", AllowOverlap = true });

        var automatic = await _fixture.Registry.Services.CreateAsync(new() { Name = "web", Network = "app" });
        var wanted = await _fixture.Registry.Services.CreateAsync(new() { Name = "dns", Network = "app", Vip = "10.96.0.10" });

        Assert.Equal(("10.96.0.11", "10.96.0.10"), ($"{automatic.Value.Vip4}", $"{wanted.Value.Vip4}"));
    }

    [Fact]
    public async Task A_server_may_be_meant_to_run_in_the_network()
    {
        var request = new NetworkCreateRequest { Name = "app", Subnet = "10.96.0.0/24", AllowOverlap = true };

        Assert.Equal(request.Subnet, $"{(await _fixture.Registry.Networks.CreateAsync(request)).Value.Subnet4}");
    }
}
