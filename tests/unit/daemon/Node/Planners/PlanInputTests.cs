using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Planners;

/// <summary>A plan takes over only what nothing has changed for: else it is the plan of a fresh start.</summary>
public sealed class PlanInputTests
{
    [Fact]
    public async Task OnlyTheNetworkOfAChangeIsPlannedAgain()
    {
        await using var f = await RegistryFixture.StartAsync();
        var a = await f.NetworkAsync("a");
        var b = await f.NetworkAsync("b");
        await f.ServiceAsync("web", "a");
        await f.EndpointAsync("c1", "a", service: "web");
        await f.EndpointAsync("c2", "b");
        var before = TestRegistry.InputOf(f.Registry.Current);
        Assert.True(before.IsSame(before, a));

        await f.EndpointAsync("c3", "a", node: 2);
        var after = TestRegistry.InputOf(f.Registry.Current);
        Assert.False(after.IsSame(before, a));
        Assert.True(after.IsSame(before, b));

        await f.Registry.Endpoints.UpdateAsync("c2", null, new EndpointUpdateRequest { Weight = 3 });
        Assert.False(TestRegistry.InputOf(f.Registry.Current).IsSame(after, b));
        var suppressed = TestRegistry.InputOf(f.Registry.Current) with
        {
            Suppressed = new HashSet<string> { f.Registry.Current.Find(Kinds.Endpoint, "c1").Value!.Id },
        };
        var listed = TestRegistry.InputOf(f.Registry.Current);
        Assert.False(suppressed.IsSame(listed, a));
        Assert.False(listed.IsSame(suppressed, a));
        Assert.True(suppressed.IsSame(listed, b));
    }

    [Fact]
    public async Task ANodeThatChangesConcernsEveryNetwork()
    {
        await using var f = await RegistryFixture.StartAsync();
        var a = await f.NetworkAsync("a");
        var before = TestRegistry.InputOf(f.Registry.Current);
        await f.Registry.Nodes.UpdateAsync("n2", new NodeUpdateRequest { Availability = NodeAvailability.Drain });
        Assert.False(TestRegistry.InputOf(f.Registry.Current).IsSame(before, a));
    }
}
