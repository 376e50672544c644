using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.UnitTests.Daemon.Registry;

public sealed class ReplicaTests
{
    [Fact]
    public async Task A_store_that_is_replaced_between_the_read_and_the_watch_is_read_again()
    {
        await using var old = await RegistryFixture.StartAsync(nodes: 1);
        await using var next = await RegistryFixture.StartAsync(nodes: 2);
        var store = new StoreSwitch(old.Store);
        var replica = await RegistryReplica.LoadAsync(store, new ClusterRegistryOptions { Time = old.Time }, default);
        using var stop = new CancellationTokenSource();

        store.Replace(next.Store);
        var following = replica.FollowAsync(stop.Token);

        await Eventually.True(() => replica.Current.ClusterId == next.Store.Identity.ClusterId);
        Assert.NotEqual(old.Store.Identity.ClusterId, replica.Current.ClusterId);
        await stop.CancelAsync();
        await following;
    }

    [Fact]
    public async Task A_read_is_confirmed_only_after_a_replaced_store_has_been_read_again()
    {
        await using var old = await RegistryFixture.StartAsync(nodes: 2);
        await using var next = await RegistryFixture.StartAsync(nodes: 1);
        var store = new StoreSwitch(old.Store);
        var replica = await RegistryReplica.LoadAsync(store, new ClusterRegistryOptions { Time = old.Time }, default);
        using var stop = new CancellationTokenSource();
        store.Replace(next.Store);

        var confirming = replica.ConfirmAsync(default);

        Assert.False(confirming.IsCompleted);
        var following = replica.FollowAsync(stop.Token);
        Assert.True(await confirming);
        Assert.Equal(next.Store.Identity.ClusterId, replica.Current.ClusterId);
        await stop.CancelAsync();
        await following;
    }

    [Fact]
    public async Task A_superseded_store_confirms_no_read_and_takes_no_write()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var isSuperseded = false;
        await using var registry = await ClusterRegistry.StartAsync(fixture.Store,
            new ClusterRegistryOptions { Time = fixture.Time, IsSuperseded = () => isSuperseded });
        await registry.Networks.CreateAsync(new() { Name = "before" });
        Assert.True(await registry.Replica.ConfirmAsync(default));

        isSuperseded = true;

        var refusal = await Assert.ThrowsAsync<RegistryException>(() => registry.Networks.CreateAsync(new() { Name = "after" }));
        Assert.Equal(503, refusal.Status);
        Assert.False(await registry.Replica.ConfirmAsync(default));
        Assert.Equal("before", Assert.Single(registry.Current.Networks.Values).Name);
    }
}
