using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Simulation.Etcd;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation.Machines;

/// <summary>In place of SQLite, whose thread would make histories differ: a fake etcd of one member, inside the daemon.</summary>
internal sealed class FakeDatabases(Disk disk, ProcessLife life) : IDatabaseFiles
{
    /// <summary>Starts a member that is its own majority, for as long as somebody uses it.</summary>
    public static EtcdClientOptions Alone(MemberData data, Action<MemberData> save, TimeProvider time)
    {
        var raft = new FakeRaft((_, _) => false, time);
        raft.Start(new FakeMember("alone", "alone", data, save));
        return new EtcdClientOptions
        {
            Members = [new Uri("https://alone")],
            Connect = _ => new FakeEtcdChannel(raft, "alone", () => true, () => (time as ProcessLife)?.Alive ?? Task.CompletedTask, time),
            Time = time,
        };
    }

    public IEmbeddedStore Open(string path, bool mustExist = false)
    {
        // The fake answers at once, so neither result is waited for.
        if (!File.Exists(path))
            CreateAsync(path, new StoreIdentity(Keys.NewId(), 1), [], default).GetAwaiter().GetResult();
        var key = File.ReadAllText(path);
        return disk.Stores[key] is { IsDamaged: false } data
            ? new Database(EtcdStore.OpenAsync(Alone(data, next => disk.Stores[key] = next, life)).GetAwaiter().GetResult()!, disk)
            : throw new DamagedStoreException($"{path} cannot be read: the database is malformed");
    }

    public async Task CreateAsync(string path, StoreIdentity identity, IEnumerable<Put> content, CancellationToken cancel)
    {
        if (disk.IsFull)
            throw new RegistryStoreException("the disk is full");
        var key = Keys.NewId();
        // Not disposed: the last step of that would wait for another task.
        var client = new EtcdClient(Alone(FakeRaft.NewCluster(1, "alone", ""), next => disk.Stores[key] = next, life));
        var import = new EtcdImport(client, EtcdStore.DefaultPrefix);
        await import.PutAsync(content, cancel);
        await import.FinishAsync(identity, cancel);
        File.WriteAllText(path, key);
    }

    private sealed class Database(EtcdStore store, Disk disk) : IEmbeddedStore
    {
        private bool _isSealed;
        private int _isDisposed;

        public StoreIdentity Identity => store.Identity;

        public TimeSpan SinceConfirmed => TimeSpan.Zero;

        public Task<long> SealAsync(bool on, CancellationToken cancel = default)
        {
            _isSealed = on;
            return store.RevisionAsync(cancel);
        }

        public ValueTask<CommitResult> CommitAsync(Transaction transaction, CancellationToken cancel = default) =>
            _isSealed ? new(new CommitResult(CommitOutcome.OtherIncarnation, 0))
            : disk.IsFull ? throw new RegistryStoreException("the disk is full")
            : store.CommitAsync(transaction, cancel);

        public ValueTask<RangePage> RangeAsync(string prefix, string? after = null, int limit = 0, long? atRevision = null,
            bool stale = false, CancellationToken cancel = default) => store.RangeAsync(prefix, after, limit, atRevision, stale, cancel);

        public IAsyncEnumerable<WatchBatch> WatchAsync(string prefix, long fromRevision, CancellationToken cancel = default) =>
            store.WatchAsync(prefix, fromRevision, cancel);

        public ValueTask CompactAsync(long revision, CancellationToken cancel = default) => store.CompactAsync(revision, cancel);

        public Task BackupAsync(Stream destination, CancellationToken cancel = default) => store.BackupAsync(destination, cancel);

        public ValueTask<long?> ConfirmAsync(CancellationToken cancel = default) => new((long?)null);

        public ValueTask<StoreHealth> HealthAsync(CancellationToken cancel = default) => store.HealthAsync(cancel);

        public ValueTask DisposeAsync() => Interlocked.Exchange(ref _isDisposed, 1) == 0 ? store.DisposeAsync() : ValueTask.CompletedTask;
    }
}
