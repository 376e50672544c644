using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>A service's names belong to it and its members, whoever comes first.</summary>
public sealed class ServedNamesTests : IAsyncLifetime
{
    private RegistryFixture _f = null!;

    public async ValueTask InitializeAsync()
    {
        _f = await RegistryFixture.StartAsync();
        await _f.NetworkAsync();
        await _f.NetworkAsync("other");
        await _f.Registry.Services.CreateAsync(new ServiceCreateRequest { Name = "api", Network = "net", Aliases = ["shop_api"] });
    }

    public async ValueTask DisposeAsync() => await _f.DisposeAsync();

    [Theory]
    [InlineData("api")]
    [InlineData("shop_api")]
    public async Task OnlyMembersTakeAServicesName(string name)
    {
        await Refused("aliases", name, _f.Registry.Endpoints.CreateAsync(RegistryFixture.Endpoint("stray") with { Aliases = [name] }));
        await Refused("name", name, _f.Registry.Endpoints.CreateAsync(RegistryFixture.Endpoint(name)));
        await _f.Registry.Endpoints.CreateAsync(RegistryFixture.Endpoint("member", service: "api") with { Aliases = [name] });
        await _f.Registry.Endpoints.CreateAsync(RegistryFixture.Endpoint("elsewhere", "other") with { Aliases = [name] });
        await _f.EndpointAsync("stray");
        await Refused("aliases", name, _f.Registry.Endpoints.UpdateAsync("stray", "net", new EndpointUpdateRequest { Aliases = [name] }));
        await Refused("name", name, _f.Registry.Endpoints.UpdateAsync("stray", "net", new EndpointUpdateRequest { Name = name }));
        await Refused("aliases", name, _f.Registry.Endpoints.UpdateAsync("member", "net", new EndpointUpdateRequest { Service = "" }));
        await _f.Registry.Endpoints.UpdateAsync("stray", "net", new EndpointUpdateRequest { Aliases = [name], Service = "api" });
    }

    [Fact]
    public async Task AServiceTakesNoNameThatEndpointsAnswerTo()
    {
        await _f.Registry.Endpoints.CreateAsync(RegistryFixture.Endpoint("db1") with { Aliases = ["db"] });
        await _f.Registry.Endpoints.CreateAsync(RegistryFixture.Endpoint("db2") with { Aliases = ["db"] });
        await Refused("name", "db", _f.ServiceAsync("db"));
        await Refused("name", "db1", _f.ServiceAsync("db1"));
        await Refused("aliases", "db", _f.Registry.Services.UpdateAsync("api", null, new ServiceUpdateRequest { Aliases = ["db"] }));
        await _f.ServiceAsync("db", "other");
    }

    /// <summary>A container that Docker started joins by its label once the service is there.</summary>
    [Fact]
    public async Task WhatDockerNamedDoesNotKeepAServiceAway()
    {
        await _f.Registry.Endpoints.CreateAsync(
            RegistryFixture.Endpoint("web") with { Labels = new() { [RuntimeLabels.DockerEndpoint] = "e" } });
        var web = await _f.ServiceAsync("web");
        await _f.Registry.Endpoints.UpdateAsync("web", "net", new EndpointUpdateRequest { Service = web.Id });
    }

    private static async Task Refused<T>(string field, string value, Task<T> change)
    {
        var refusal = await Assert.ThrowsAsync<RegistryException>(() => change);
        Assert.Equal(("name-taken", field, value), (refusal.Error.Code, refusal.Error.Field, refusal.Error.Value));
    }
}
