using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>A service gets another virtual address, or publishes its ports otherwise, while it is there.</summary>
public sealed class ServiceAddressTests
{
    [Fact]
    public async Task The_old_address_is_free_and_the_new_one_taken()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        await fixture.NetworkAsync(subnet: "10.1.0.0/16", subnet6: "fd00:1::/64");
        var before = await fixture.ServiceAsync("web", ports: "8080:80");

        var after = (await fixture.Registry.Services.UpdateAsync(
            "web", null, new ServiceUpdateRequest { Vip = "10.1.9.9", PublishMode = PublishMode.Host })).Value;

        Assert.Equal((IPAddress.Parse("10.1.9.9"), before.Vip6, PublishMode.Host), (after.Vip4, after.Vip6, after.Ports[0].Mode));
        var taken = await Assert.ThrowsAsync<RegistryException>(
            () => fixture.Registry.Services.CreateAsync(new ServiceCreateRequest { Name = "other", Network = "net", Vip = "10.1.9.9" }));
        Assert.Equal("vip", taken.Error.Field);
        await fixture.Registry.Services.CreateAsync(
            new ServiceCreateRequest { Name = "other", Network = "net", Vip = before.Vip4!.ToString() });
        await Assert.ThrowsAsync<RegistryException>(
            () => fixture.Registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { Vip = before.Vip4!.ToString() }));
        Assert.Equal(after.Vip4, fixture.Registry.Current.Services[after.Id].Vip4);
    }

    [Fact]
    public async Task Without_VIPs_there_is_none_to_change()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        await fixture.NetworkAsync(subnet: "10.1.0.0/16");
        await fixture.ServiceAsync("web");

        var refused = await Assert.ThrowsAsync<RegistryException>(
            () => fixture.Registry.Services.UpdateAsync(
                "web", null, new ServiceUpdateRequest { EndpointMode = EndpointMode.Dnsrr, Vip = "10.1.9.9" }));

        Assert.Equal("vip-without-vip-mode", refused.Error.Code);
    }
}
