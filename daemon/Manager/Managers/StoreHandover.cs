namespace OverlayNet.Daemon.Managers;

/// <summary>What a node that is no longer a manager does with its store.</summary>
internal enum StoreDisposal
{
    /// <summary>The other managers may still need its vote or its data.</summary>
    Keep,

    /// <summary>They work without it, but may lack some of its changes.</summary>
    BackUpAndDelete,

    /// <summary>They have all of it, and a quorum of their own.</summary>
    Delete,
}

/// <summary>
/// The departing daemon's own check before it gives up its store. It does not trust the registry's roles, which a restore or a manager of
/// an earlier release can change without any check.
/// </summary>
/// <param name="known">The newest registry that this node knows.</param>
/// <param name="isReplaced">Whether other managers serve the registry while this node's store does not work.</param>
internal sealed class StoreHandover(ManagerStore store, Func<Registry.Snapshot> known, Func<bool> isReplaced, TimeProvider time)
{
    // Longer than the others take to notice that they have lost their quorum, and than this node takes to hear of it.
    private static readonly TimeSpan ReplacedAfter = TimeSpan.FromSeconds(10);
    private long? _replacedSince;

    /// <summary>Also takes this node's member out of etcd, if the others keep a quorum without it.</summary>
    public async Task<StoreDisposal> DecideAsync(CancellationToken cancel)
    {
        if (!store.HasFiles)
            return StoreDisposal.Delete;
        if (store.DivergedData is not null)
            return StoreDisposal.BackUpAndDelete;
        if (store.Record is { } record)
        {
            var revision = known().Revision;
            var others = await store.AskOthersAsync(record, cancel);
            if (others.Standing == Standing.Member && store.Etcd is { } etcd
                && await EtcdMembers.TryRemoveAllAsync(etcd, member => member.Name == store.Place.Name, cancel))
                others = await store.AskOthersAsync(record, cancel);
            // A new record means that this node has joined etcd while the others were being asked.
            if (store.Record != record)
                return StoreDisposal.Keep;
            if (others.Standing is Standing.Removed or Standing.Outside)
                return record.Incarnation == 0 || (others.Incarnation == record.Incarnation && others.Revision >= revision)
                    ? StoreDisposal.Delete
                    : StoreDisposal.BackUpAndDelete;
        }
        // The others' etcd cannot be asked if they use SQLite, if its port is closed, or if this node's certificate is no manager's.
        _replacedSince = isReplaced() ? _replacedSince ?? time.GetTimestamp() : null;
        return _replacedSince is { } since && time.GetElapsedTime(since) > ReplacedAfter
            ? StoreDisposal.BackUpAndDelete
            : StoreDisposal.Keep;
    }
}
