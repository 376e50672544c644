using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>A backup's content while a restore merges the present registry into it, and what is known about the two. Pure.</summary>
internal sealed class RestoreDraft
{
    private readonly Dictionary<string, Put> _content;
    private readonly List<(string Text, string? ObjectId)> _changes = [];

    /// <param name="present">The registry as it is, or a node's cached copy; empty on a host that is not in the cluster.</param>
    /// <param name="stored">The store as it is; null: it cannot be read.</param>
    /// <param name="self">The manager that restores.</param>
    /// <param name="isDiverged">The backup is a diverged copy, which counts as newer although it has an earlier incarnation.</param>
    public RestoreDraft(BackupFile backup, Snapshot present, BackupFile? stored, Node self, DateTimeOffset now, bool isDiverged)
    {
        (_content, State, NowUnixMs) = (backup.Content.ToDictionary(put => put.Key), backup.ToState(), now.ToUnixTimeMilliseconds());
        (Source, Backup, Present, Stored, Self) = (backup, State.Snapshot, present, stored, self);
        IsDiverged = isDiverged;
        IsBackupNewer = isDiverged || Backup.Position.IsAfter(present.Position);
        IsFromEarlierRelease = backup.Header.Trust is null;
        var hasDiverged = backup.Header.History is { } history && stored?.Header.History?.Contradicts(history.End) == true;
        ContinuesBackup = !IsBackupNewer && !hasDiverged && (present.Incarnation == Backup.Incarnation || IsFromEarlierRelease);
        HasRemovalRecords = !IsFromEarlierRelease && stored is { Header: var header }
            && !present.Position.IsAfter(new(header.Incarnation, header.Revision));
        foreach (var removals in new[] { Keys.RemovedNodePrefix, Keys.RemovedPeerPrefix, Keys.RemovedExportPrefix })
            Apply(new Transaction { Puts = [.. StoredUnder(removals)] });
    }

    public BackupFile Source { get; }

    /// <summary>The registry in the backup, unchanged.</summary>
    public Snapshot Backup { get; }

    public Snapshot Present { get; }

    public BackupFile? Stored { get; }

    public Node Self { get; }

    public long NowUnixMs { get; }

    /// <summary>The result so far.</summary>
    public RegistryState State { get; }

    public IEnumerable<Put> Content => _content.Values;

    /// <summary>What the restore changes, for the operator.</summary>
    public IEnumerable<string> Changes => _changes.Select(change => change.Text);

    /// <summary>False also if the backup has a newer CA, as when it repairs a manager that was rolled back further.</summary>
    public bool KeepsStoredSecrets => Stored is not null && StartOfAuthority(Stored) >= StartOfAuthority(Source);

    public bool IsAuthorityRotated => Stored?.Authority.CertificatePem != Source.Authority.CertificatePem;

    /// <summary>The backup is the diverged copy of a node that has joined the present managers.</summary>
    public bool IsDiverged { get; }

    /// <summary>The backup has the higher position, because the present registry is lagging or was rolled back.</summary>
    public bool IsBackupNewer { get; }

    /// <summary>Earlier releases kept no records of removals.</summary>
    public bool IsFromEarlierRelease { get; }

    /// <summary>No restore or rollback is known to lie between the two, so what the present registry lacks was removed, not lost.</summary>
    public bool ContinuesBackup { get; }

    /// <summary>Every removal since the backup has a record in <see cref="Content"/>. A cached copy has none.</summary>
    public bool HasRemovalRecords { get; }

    /// <param name="objectId">Of an object that <see cref="RestoredRemovals"/> may yet remove.</param>
    public void Note(string change, string? objectId = null) => _changes.Add((change, objectId));

    public void Note(IEnumerable<string> changes) => _changes.AddRange(changes.Select(change => (change, (string?)null)));

    /// <summary>Replaces what the merge policies have said about an object.</summary>
    public void NoteRemoval(string objectId, string? change)
    {
        var first = _changes.FindIndex(one => one.ObjectId == objectId);
        _changes.RemoveAll(one => one.ObjectId == objectId);
        if (change is not null)
            _changes.Insert(first < 0 ? _changes.Count : first, (change, null));
    }

    public bool Has(string key) => _content.ContainsKey(key);

    public IEnumerable<Put> StoredUnder(string prefix) =>
        (Stored?.Content ?? []).Where(put => put.Key.StartsWith(prefix, StringComparison.Ordinal));

    public void Apply(Action<Draft> plan)
    {
        var draft = new Draft(State, NowUnixMs, TimeSpan.Zero);
        plan(draft);
        Apply(draft.ToTransaction());
    }

    public void Apply(Transaction transaction)
    {
        State.Simulate(transaction);
        foreach (var put in transaction.Puts)
            _content[put.Key] = put;
        foreach (var key in transaction.Deletes)
            _content.Remove(key);
    }

    private static DateTime StartOfAuthority(BackupFile file) => TrustBundle.Parse(file.Authority.CertificatePem)[0].NotBefore;
}
