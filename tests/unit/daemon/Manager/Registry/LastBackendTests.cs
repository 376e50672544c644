using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

public sealed class LastBackendTests
{
    [Fact]
    public async Task Of_two_nodes_that_drain_through_different_managers_at_once_only_one_succeeds()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        await fixture.NetworkAsync();
        await fixture.ServiceAsync();
        await fixture.EndpointAsync("one", node: 1, service: "web");
        await fixture.EndpointAsync("two", node: 2, service: "web");
        await using var other = await fixture.AnotherAsync();
        for (var round = 0; round < 20; round++)
        {
            foreach (var name in (string[])["one", "two"])
            {
                var written = await fixture.Registry.Endpoints.UpdateAsync(name, null,
                    new() { State = EndpointState.Healthy, Weight = 2 + round });
                await other.WaitForChangeAsync(written.Revision - 1, CancellationToken.None);
            }

            var drained = await Task.WhenAll(DrainAsync(fixture.Registry, "one"), DrainAsync(other, "two"));

            Assert.Single(drained, succeeded => succeeded);
        }
    }

    private static async Task<bool> DrainAsync(ClusterRegistry registry, string name)
    {
        await Task.Yield();
        try
        {
            await registry.Endpoints.UpdateAsync(name, null, new() { State = EndpointState.Draining, UnlessLast = true });
            return true;
        }
        catch (RegistryException e) when (e.Error.Code == "last-backend")
        {
            return false;
        }
    }
}
