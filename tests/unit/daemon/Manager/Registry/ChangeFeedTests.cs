using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Registry;

public sealed class ChangeFeedTests
{
    private const int Kept = 4;
    private readonly ManualTime _time = new();
    private Snapshot _snapshot = With([]);

    [Fact]
    public async Task A_new_watcher_gets_the_whole_and_then_each_change()
    {
        var feed = Started();
        await using var watcher = Watch(feed, have: null);
        Assert.Equal(7, (await Next(watcher)).Snapshot!.Revision);

        Add(feed, 2);

        Assert.Equal(8, (await Next(watcher)).Revision);
        Assert.Equal(9, (await Next(watcher)).Revision);
    }

    [Fact]
    public async Task One_that_comes_back_gets_what_it_missed()
    {
        var feed = Started();
        Add(feed, 3);
        await using var watcher = Watch(feed, have: 8);

        var next = await Next(watcher);

        Assert.Equal((9L, true), (next.Revision, next.Snapshot is null));
    }

    [Fact]
    public async Task A_partial_copy_is_replaced_once_and_never_by_an_older_snapshot()
    {
        var feed = Started();
        await using var earlier = Watch(feed, have: null);
        await Next(earlier);
        Add(feed, 1);
        await using var watcher = feed.ReadAsync(8, 0, _time, default, isPartial: true).GetAsyncEnumerator();

        Assert.Equal(8, (await Next(watcher)).Snapshot!.Revision);
        Add(feed, 1);
        Assert.Null((await Next(watcher)).Snapshot);
    }

    [Theory]
    [InlineData(7, 0, Kept + 1)]
    [InlineData(7, 1, 0)]
    [InlineData(99, 0, 0)]
    public async Task What_is_not_of_the_kept_revisions_begins_anew(long have, long incarnation, int changes)
    {
        var feed = Started();
        Add(feed, changes);
        await using var watcher = Watch(feed, have, incarnation);

        Assert.Equal(7 + changes, (await Next(watcher)).Snapshot!.Revision);
    }

    [Fact]
    public async Task One_that_is_further_on_is_not_thrown_back_by_a_manager_without_a_majority()
    {
        var feed = new ChangeFeed(Kept, () => true, _ => Task.FromResult(false));
        feed.Start(_snapshot, 7, []);
        await using var watcher = Watch(feed, have: 99);

        var next = await Next(watcher);

        Assert.Equal((7L, true, true), (next.Revision, next.Stale == true, next.Snapshot is null));
    }

    [Fact]
    public async Task It_gives_a_sign_of_life_each_second_and_ends_when_the_watcher_goes()
    {
        var feed = Started();
        using var gone = new CancellationTokenSource();
        await using var watcher = feed.ReadAsync(7, 0, _time, gone.Token).GetAsyncEnumerator();
        var next = Next(watcher);
        await Eventually.True(() =>
        {
            _time.Advance(TimeSpan.FromSeconds(1));
            return next.IsCompleted;
        });
        Assert.Equal((7L, true), ((await next).Revision, (await next).Changes is null));

        next = Next(watcher);
        await gone.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => next);
    }

    [Fact]
    public async Task With_many_watchers_the_keepalive_goes_with_a_heartbeat_or_else_alone()
    {
        var (feed, pending) = (Started(), new PendingKeepalive());
        var others = Enumerable.Range(0, 500).Select(_ => Next(Watch(feed, 7))).ToList();
        await using var watcher = feed.ReadAsync(7, 0, _time, default, pending: pending).GetAsyncEnumerator();
        var next = Next(watcher);
        _time.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal(7, (await next).Revision);
        await Task.WhenAll(others);

        next = Next(watcher);
        Assert.Equal(7, JsonSerializer.Deserialize(pending.Take(), OverlayNetJson.Default.WatchMessage)!.Revision);
        _time.Advance(TimeSpan.FromSeconds(2));
        Add(feed, 1);

        Assert.Equal(8, (await next).Revision);
        Assert.Empty(pending.Take());
    }

    [Fact]
    public async Task An_agent_that_is_ahead_of_a_confirmed_registry_is_not_thrown_back()
    {
        var feed = new ChangeFeed(Kept, confirm: _ => Task.FromResult(true));
        feed.Start(_snapshot, 7, []);

        await using var agent = feed.ReadAsync(9, 0, _time, default, pending: new PendingKeepalive()).GetAsyncEnumerator();
        await using var other = Watch(feed, have: 9);

        Assert.False(await agent.MoveNextAsync());
        Assert.Equal(7, (await Next(other)).Snapshot!.Revision);
    }

    private ChangeFeed Started()
    {
        var feed = new ChangeFeed(Kept);
        feed.Start(_snapshot, 7, []);
        return feed;
    }

    private void Add(ChangeFeed feed, int changes)
    {
        for (var i = 0; i < changes; i++)
        {
            var message = new WatchMessage { Revision = _snapshot.Revision + 1, Changes = [new RegistryChange()] };
            _snapshot = _snapshot.Apply(message);
            feed.Add(message, _snapshot);
        }
        feed.Signal();
    }

    private IAsyncEnumerator<ReadOnlyMemory<byte>> Watch(ChangeFeed feed, long? have, long incarnation = 0) =>
        feed.ReadAsync(have, incarnation, _time, CancellationToken.None).GetAsyncEnumerator();

    /// <summary>A long message comes in pieces; the last ends with a line feed.</summary>
    private static async Task<WatchMessage> Next(IAsyncEnumerator<ReadOnlyMemory<byte>> watcher)
    {
        var line = new List<byte>();
        do
        {
            Assert.True(await watcher.MoveNextAsync());
            line.AddRange(watcher.Current.Span);
        }
        while (line[^1] != '\n');
        return JsonSerializer.Deserialize(line.ToArray(), OverlayNetJson.Default.WatchMessage)!;
    }
}
