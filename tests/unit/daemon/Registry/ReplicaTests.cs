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
}
