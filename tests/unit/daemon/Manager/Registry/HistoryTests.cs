using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>Two registries that begin with the same revisions stand for one before and after a rollback.</summary>
public sealed class HistoryTests
{
    [Theory]
    [InlineData(true, 0, 4096)]
    [InlineData(true, 2, 4096)]
    [InlineData(true, 20, 4)]
    [InlineData(false, 0, 4096)]
    [InlineData(false, 3, 4096)]
    [InlineData(false, 20, 4096)]
    public async Task Lost_changes_are_noticed_before_at_and_after_their_revision(bool restarts, int changes, int kept)
    {
        await using var before = await RegistryFixture.StartAsync();
        await using var after = await RegistryFixture.StartAsync(feedRevisions: kept);
        var common = before.Registry.Current.Position;
        for (var i = 0; i < 3; i++)
            await before.NetworkAsync($"lost{i}");
        if (restarts)
            await after.Registry.History.BeginTimelineAsync(default);
        for (var i = 0; i < changes; i++)
            await after.NetworkAsync($"new{i}");

        Assert.True(await after.Registry.History.HasLostAsync(before.Registry.Current.Position, default));
        Assert.False(await after.Registry.History.HasLostAsync(common, default));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(2)]
    public async Task Writes_after_the_compaction_of_a_shared_store_hide_no_rollback(int changes)
    {
        await using var before = await RegistryFixture.StartAsync();
        await using var after = await RegistryFixture.StartAsync();
        await before.NetworkAsync("lost");
        List<RegistryPosition> kept = [after.Registry.Current.Position];
        // Like another program's writes, these leave no key of the registry.
        await after.Store.CommitAsync(new Transaction { Puts = [new Put("other", "x"u8.ToArray())] });
        await after.Store.CompactAsync((await after.Store.CommitAsync(new Transaction { Deletes = ["other"] })).Revision);
        for (var i = 0; i < changes; i++)
        {
            await after.NetworkAsync($"new{i}");
            kept.Add(after.Registry.Current.Position);
        }

        await using var reloaded = await ClusterRegistry.StartAsync(after.Store, new() { IsStoreShared = true, Time = after.Time });

        Assert.True(await reloaded.History.HasLostAsync(before.Registry.Current.Position, default));
        Assert.DoesNotContain(kept, reloaded.History.Contradicts);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(20)]
    public async Task The_move_to_etcd_hides_no_rollback(int changes)
    {
        await using var before = await RegistryFixture.StartAsync();
        await using var after = await RegistryFixture.StartAsync();
        List<RegistryPosition> kept = [new(0, 0), after.Registry.Current.Position];
        for (var i = 0; i < 3; i++)
            await before.NetworkAsync($"lost{i}");
        await after.Registry.History.BeginTimelineAsync(default);
        for (var i = 0; i < changes; i++)
            await after.NetworkAsync($"new{i}");
        kept.Add(after.Registry.Current.Position);
        var content = await after.Store.RangeAsync("");

        await using var store = await SqliteStore.CreateAsync(new SqliteStoreOptions { Path = after.Directory.File("moved.db") },
            after.Store.Identity with { Incarnation = 10 },
                StoreReplacement.With(content.Items.Select(item => new Put(item.Key, item.Value)),
                new ConversionRecord(10, HistorySummary.Of(after.Store.Identity, content)).ToPut()));
        await using var moved = await ClusterRegistry.StartAsync(store, new ClusterRegistryOptions());

        Assert.True(await moved.History.HasLostAsync(before.Registry.Current.Position, default));
        Assert.True(await moved.History.HasLostAsync(new RegistryPosition(5, 1), default));
        Assert.DoesNotContain(kept.Append(moved.Current.Position), moved.History.Contradicts);
    }

    [Fact]
    public async Task No_earlier_state_of_one_history_counts_as_diverged_on_any_manager()
    {
        await using var f = await RegistryFixture.StartAsync();
        var positions = new List<RegistryPosition> { f.Registry.Current.Position };
        for (var i = 0; i < Timelines.MaxKept + 5; i++)
        {
            await f.Registry.History.BeginTimelineAsync(default);
            positions.Add(f.Registry.Current.Position);
            if (i % 20 != 0)
                continue;
            await Task.WhenAll(f.NetworkAsync($"a{i}"), f.NetworkAsync($"b{i}"));
            await f.Registry.Networks.RemoveAsync($"a{i}");
            positions.Add(f.Registry.Current.Position);
        }
        await using var restarted = await f.AnotherAsync();

        Assert.DoesNotContain(positions.Append(restarted.Current.Position), f.Registry.History.Contradicts);
        Assert.DoesNotContain(positions, restarted.History.Contradicts);
        Assert.Equal(Timelines.MaxKept + 1, (await f.Store.RangeAsync(Keys.TimelinePrefix)).Items.Count);
    }
}
