using System.Net;
using System.Runtime.CompilerServices;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>A commit whose answer is lost, and which the store carries out when it likes.</summary>
public sealed class LateCommitTests
{
    [Fact]
    public async Task ACreationThatIsCarriedOutAfterItsRepetitionWasDeletedDoesNothing()
    {
        using var directory = new TempDirectory();
        await using var sqlite = SqliteStore.Open(new SqliteStoreOptions { Path = directory.File("registry.db") });
        await using var store = new LateStore(sqlite);
        await using var registry = await ClusterRegistry.StartAsync(store, new ClusterRegistryOptions());
        store.LoseNext = true;
        var network = await registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "a" });
        Assert.NotNull(store.Lost);
        await registry.Networks.RemoveAsync("a");
        Assert.Equal(CommitOutcome.GuardFailed, (await sqlite.CommitAsync(store.Lost)).Outcome);
        Assert.Empty(registry.Current.Networks);
        // Nothing stands in the way of the same name, or of somebody who uses an id again knowing that it was deleted.
        Assert.NotEqual(network.Value.Id, (await registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "a" })).Value.Id);
    }

    [Fact]
    public async Task ARemovalThatWasCarriedOutWithoutAnAnswerIsNoMistake()
    {
        using var directory = new TempDirectory();
        await using var sqlite = SqliteStore.Open(new SqliteStoreOptions { Path = directory.File("registry.db") });
        await using var store = new LateStore(sqlite);
        await using var registry = await ClusterRegistry.StartAsync(store, new ClusterRegistryOptions());
        await registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "a" });
        (store.LoseNext, store.CarryOut) = (true, true);
        Assert.Equal("a", (await registry.Networks.RemoveAsync("a")).Value.Name);
        Assert.Empty(registry.Current.Networks);
        await Assert.ThrowsAsync<RegistryException>(() => registry.Networks.RemoveAsync("a"));
    }

    /// <summary>A holder that has yet to hear of the change as well would keep an address that somebody else may be given.</summary>
    [Fact]
    public async Task AManagerThatHasNotHeardOfAVipsChangeWritesNoLeaseForIt()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        await using var store = new LateStore(fixture.Store);
        await using var late = await ClusterRegistry.StartAsync(store, new ClusterRegistryOptions { Time = fixture.Time });
        var vip = (await fixture.Registry.Vips.CreateAsync(
            new VipCreateRequest
            {
                Name = "front",
                Addresses = ["192.0.2.100/24", "192.0.2.101/24"],
                Vrid = 51,
                Interface = "eth0"
            })).Value;
        await Eventually.True(() => late.Current.Vips.Count == 1);
        var renewal = new VipLeaseCommit
        {
            Lease = new VipLease { Holder = RegistryFixture.Node(1).Id, Incarnation = 1, Epoch = 1, TtlMs = 4000, Priority = 100 },
            GuardRevision = 0,
            GuardIncarnation = 1,
            Addresses = [IPAddress.Parse("192.0.2.100"), IPAddress.Parse("192.0.2.101")],
        };
        var hears = store.Hears = new TaskCompletionSource();
        await fixture.Registry.Vips.UpdateAsync("front", new VipUpdateRequest { Addresses = ["192.0.2.100/24"] });
        Assert.Equal(VipLeaseOutcome.Conflict, (await late.VipLeases.CommitAsync(vip.LeaseSet, renewal)).Outcome);
        hears.SetResult();
        await Eventually.True(() => late.Current.Vips[vip.Id].Addresses.Count == 1);
        Assert.Equal(VipLeaseOutcome.Committed,
            (await late.VipLeases.CommitAsync(vip.LeaseSet, renewal with { Addresses = [IPAddress.Parse("192.0.2.100")] })).Outcome);
    }

    private sealed class LateStore(IRegistryStore store) : IRegistryStore
    {
        /// <summary>Until then nothing new is heard.</summary>
        public TaskCompletionSource? Hears { get; set; }

        public bool LoseNext { get; set; }

        public bool CarryOut { get; set; }

        public Transaction? Lost { get; private set; }

        public StoreIdentity Identity => store.Identity;

        public TimeSpan SinceConfirmed => store.SinceConfirmed;

        public async ValueTask<CommitResult> CommitAsync(Transaction transaction, CancellationToken cancel = default)
        {
            if (!LoseNext)
                return await store.CommitAsync(transaction, cancel);
            (LoseNext, Lost) = (false, transaction);
            if (CarryOut)
                await store.CommitAsync(transaction, cancel);
            return new CommitResult(CommitOutcome.Unknown, 0);
        }

        public ValueTask<RangePage> RangeAsync(string prefix, string? after = null, int limit = 0, long? atRevision = null,
            bool stale = false, CancellationToken cancel = default) =>
                store.RangeAsync(prefix, after, limit, atRevision, stale, cancel);

        public async IAsyncEnumerable<WatchBatch> WatchAsync(string prefix, long fromRevision,
            [EnumeratorCancellation] CancellationToken cancel = default)
        {
            await foreach (var batch in store.WatchAsync(prefix, fromRevision, cancel))
            {
                await (Hears?.Task ?? Task.CompletedTask);
                yield return batch;
            }
        }

        public ValueTask CompactAsync(long revision, CancellationToken cancel = default) => store.CompactAsync(revision, cancel);

        public Task BackupAsync(Stream destination, CancellationToken cancel = default) => store.BackupAsync(destination, cancel);

        public ValueTask<long?> ConfirmAsync(CancellationToken cancel = default) => store.ConfirmAsync(cancel);

        public ValueTask<StoreHealth> HealthAsync(CancellationToken cancel = default) => store.HealthAsync(cancel);

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}
