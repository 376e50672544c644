using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Managers;

/// <summary>Checks that an external etcd is compacted, by reading old revisions. etcd has no API for its settings.</summary>
internal sealed class CompactionCheck(TimeProvider time)
{
    private const string Flags = "start etcd with --auto-compaction-mode periodic --auto-compaction-retention 1h";
    private const long ManyRevisions = 100_000;
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(5), MaxRetention = TimeSpan.FromHours(3);

    // The oldest revision that was seen and not yet found compacted.
    private (long Revision, long SeenAt) _oldest = (1, time.GetTimestamp());
    private long? _checkedAt;

    /// <summary>Null: history is being compacted.</summary>
    public Finding? Finding { get; private set; }

    /// <exception cref="RegistryStoreException">etcd does not answer.</exception>
    public async Task RunAsync(IRegistryStore store, CancellationToken cancel)
    {
        if (_checkedAt is { } last && time.GetElapsedTime(last) < Period)
            return;
        _checkedAt = time.GetTimestamp();
        var health = await store.HealthAsync(cancel);
        if (health.Detail.Contains("NOSPACE", StringComparison.Ordinal))
        {
            Finding = Found(Severity.Error, "the external etcd is out of space and refuses changes",
                $"run 'etcdctl compact {health.Revision}', 'etcdctl defrag --cluster' and 'etcdctl alarm disarm', then {Flags}");
            return;
        }
        if (health.Revision == 0)
            return;
        // The newest revision stays readable however often etcd compacts.
        if (health.Revision <= _oldest.Revision || await IsCompactedAsync(store, _oldest.Revision, cancel))
            _oldest = (health.Revision, time.GetTimestamp());
        Finding = time.GetElapsedTime(_oldest.SeenAt) > MaxRetention || (_oldest.Revision == 1 && health.Revision > ManyRevisions)
            ? Found(Severity.Warning, "the external etcd is not compacting its history, so it will fill up and refuse changes", Flags)
            : _oldest.Revision == 1
                ? Found(Severity.Info, "the external etcd has never compacted its history; it needs auto-compaction",
                    $"unless it has it, {Flags}")
                : null;
    }

    private static async Task<bool> IsCompactedAsync(IRegistryStore store, long revision, CancellationToken cancel)
    {
        try
        {
            await store.RangeAsync(Keys.Cluster, limit: 1, atRevision: revision, cancel: cancel);
            return false;
        }
        catch (CompactedException)
        {
            return true;
        }
    }

    private static Finding Found(string severity, string message, string remedy) =>
        DoctorChecks.StoreCompaction.Found("etcd", message, null, remedy) with { Severity = severity };
}
