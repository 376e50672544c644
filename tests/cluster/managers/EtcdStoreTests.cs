using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>One etcd for the tests of the class; each has a prefix of its own.</summary>
public sealed class OneEtcd : IDisposable
{
    public EtcdProcesses Etcd { get; } = new(1);

    public void Dispose() => Etcd.Dispose();
}

/// <summary>The same suite that defines SQLite's store, over real etcd.</summary>
public sealed class EtcdStoreConformance(OneEtcd one) : StoreConformance, IClassFixture<OneEtcd>
{
    private static int _count;

    protected override async Task<IRegistryStore> OpenAsync() => await EtcdStore.CreateAsync(
        one.Etcd.Options(), new StoreIdentity("test", 1), [], $"/t{Interlocked.Increment(ref _count)}/");
}

public sealed class EtcdStoreTests(OneEtcd one) : IClassFixture<OneEtcd>
{
    private static Transaction Put(string key, string value) => new() { Puts = [new Put(key, System.Text.Encoding.UTF8.GetBytes(value))] };

    [Fact]
    public async Task An_import_is_not_opened_before_it_is_whole_and_not_made_twice()
    {
        const string prefix = "/import/";
        Assert.Null(await EtcdStore.OpenAsync(one.Etcd.Options(), prefix));
        await using var store = await EtcdStore.CreateAsync(
            one.Etcd.Options(), new StoreIdentity("c", 7), Enumerable.Range(0, 1000).Select(i => new Put($"key/{i:d4}", new byte[] { 1 })),
            prefix);
        Assert.Equal(new StoreIdentity("c", 7), store.Identity);
        Assert.Equal(1000, (await store.RangeAsync("key/")).Items.Count);
        await Assert.ThrowsAnyAsync<RegistryStoreException>(
            () => EtcdStore.CreateAsync(one.Etcd.Options(), new StoreIdentity("d", 1), [], prefix));
    }

    [Fact]
    public async Task A_large_registry_goes_in_by_requests_that_etcd_takes_and_nothing_stays_of_one_it_refuses()
    {
        const string prefix = "/large/";
        var large = Enumerable.Range(0, 8).Select(i => new Put($"large/{i:d4}", new byte[900_000]));
        var small = Enumerable.Range(0, 3000).Select(i => new Put($"small/{i:d4}", new byte[100]));
        var refused = await Assert.ThrowsAnyAsync<RegistryStoreException>(() => EtcdStore.CreateAsync(
            one.Etcd.Options(), new StoreIdentity("c", 1), [.. large, .. small, new Put("too/large", new byte[1_600_000])], prefix));
        Assert.Contains("max-request-bytes", refused.Message, StringComparison.Ordinal);
        await using var store = await EtcdStore.CreateAsync(one.Etcd.Options(), new StoreIdentity("c", 2), large, prefix);
        Assert.Equal(large.Select(put => put.Key), (await store.RangeAsync("")).Items.Select(item => item.Key));
    }

    [Fact]
    public async Task A_refused_commit_fails_alone_among_concurrent_commits()
    {
        await using var store = await EtcdStore.CreateAsync(one.Etcd.Options(), new StoreIdentity("c", 1), [], "/alone/");
        var commits = Enumerable.Range(0, 40)
            .Select(i => store.CommitAsync(Put($"k/{i}", new string('x', i == 20 ? 1_600_000 : 1))).AsTask())
            .ToList();
        await Assert.ThrowsAsync<TooLargeException>(() => commits[20]);
        commits.RemoveAt(20);
        Assert.All(await Task.WhenAll(commits), result => Assert.Equal(CommitOutcome.Committed, result.Outcome));
        Assert.Equal(39, (await store.RangeAsync("k/")).Items.Count);
    }

    [Fact]
    public async Task A_registry_replaced_underneath_takes_nothing_that_was_planned_before()
    {
        const string prefix = "/replaced/";
        await using var old = await EtcdStore.CreateAsync(one.Etcd.Options(), new StoreIdentity("c", 1), [], prefix);
        Assert.Equal(CommitOutcome.OtherIncarnation, (await old.CommitAsync(Put("a", "1") with { Incarnation = 2 })).Outcome);
        Assert.Equal(CommitOutcome.Committed, (await old.CommitAsync(Put("a", "1") with { Incarnation = 1 })).Outcome);
        Commands.Run("etcdctl", "--endpoints", one.Etcd.Url(0).ToString(), "put", prefix + "identity",
            """{"clusterId":"c","incarnation":2}""").Succeeded();
        Assert.Equal(CommitOutcome.OtherIncarnation, (await old.CommitAsync(Put("a", "2"))).Outcome);
        await using var now = await EtcdStore.OpenAsync(one.Etcd.Options(), prefix);
        Assert.Equal(2, now!.Identity.Incarnation);
        Assert.Equal(CommitOutcome.Committed, (await now.CommitAsync(Put("a", "3") with { Incarnation = 2 })).Outcome);
    }

    [Fact]
    public async Task A_watch_shows_nothing_of_the_next_generation()
    {
        await using var old = await EtcdStore.CreateAsync(one.Etcd.Options(), new StoreIdentity("c", 1), [], "/raised/");
        var first = await old.CommitAsync(Put("before", "1"));
        await old.RaiseIncarnationAsync(2, Put("after", "1"), default);

        using var stop = new CancellationTokenSource();
        await using var watch = old.WatchAsync("", first.Revision, stop.Token).GetAsyncEnumerator();

        Assert.True(await watch.MoveNextAsync());
        Assert.Equal(first.Revision, watch.Current.Revision);
        stop.CancelAfter(TimeSpan.FromSeconds(1));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => watch.MoveNextAsync().AsTask());
    }

    [Fact]
    public async Task A_store_neither_reads_nor_replaces_the_next_generation()
    {
        var content = Enumerable.Range(0, 300).SelectMany(i => Put($"k/{i:d3}", "1").Puts);
        await using var old = await EtcdStore.CreateAsync(one.Etcd.Options(), new StoreIdentity("c", 1), content, "/overtaken/");
        await old.RaiseIncarnationAsync(2, Put("after", "1"), default);

        await Assert.ThrowsAsync<RegistryStoreException>(() => old.RangeAsync("").AsTask());
        await Assert.ThrowsAsync<RegistryStoreException>(() => old.RaiseIncarnationAsync(3, Put("after", "2"), default));

        await using var next = await EtcdStore.OpenAsync(one.Etcd.Options(), "/overtaken/");
        Assert.Equal((2, 301), (next!.Identity.Incarnation, (await next.RangeAsync("")).Items.Count));
    }

    [Fact]
    public async Task Commits_that_come_while_one_is_under_way_go_together()
    {
        await using var store = await EtcdStore.CreateAsync(one.Etcd.Options(), new StoreIdentity("c", 1), [], "/together/");
        var revisions = await Task.WhenAll(
            Enumerable.Range(0, 320).Select(i => Task.Run(async () => (await store.CommitAsync(Put($"k/{i:d3}", $"{i}"))).Revision)));
        var items = (await store.RangeAsync("k/")).Items;
        Assert.Equal(Enumerable.Range(0, 320).Select(i => ($"k/{i:d3}", revisions[i])), items.Select(item => (item.Key, item.ModRevision)));
        Assert.InRange(revisions.Distinct().Count(), 320 / 64, 160);
    }

    [Fact]
    public async Task Nobody_there_is_said_with_the_member_and_the_reason()
    {
        var options = new EtcdClientOptions { Members = [new Uri("http://127.0.0.1:1")] };
        var error = await Assert.ThrowsAnyAsync<RegistryStoreException>(() => EtcdStore.OpenAsync(options));
        Assert.Contains("127.0.0.1:1", error.Message, StringComparison.Ordinal);
    }
}
