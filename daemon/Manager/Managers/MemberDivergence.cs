using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// Finds out whether this manager's etcd member has other data than the majority. Raft assumes that disks never go back. When they do, a
/// member can follow the same log over different data, or lead a cluster of its own, and etcd reports no error.
/// </summary>
internal sealed class MemberDivergence(TimeProvider time)
{
    // The other managers' views are a few seconds old, and differ for that long whenever the generation changes.
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(12);

    private (long Since, IRegistryStore Store)? _outvoted;
    private volatile string? _unreadable;
    private bool _isTie;

    public bool IsSuspected => _outvoted is not null;

    public bool IsCertain => IsLasting && !_isTie;

    /// <summary>Half of the members have a later generation. They would have no majority without this one, so it keeps running.</summary>
    public bool IsBehindHalf => IsLasting && _isTie;

    private bool IsLasting => _outvoted is { } found && time.GetElapsedTime(found.Since) > Grace;

    /// <summary>The member has a record that cannot be parsed. Counts once: if a rebuilt member has it too, so do the others.</summary>
    public void NoteUnreadable(ManagerStore store) => _unreadable ??= store.Record?.DataDirectory;

    public bool IsUnreadable(ManagerStore store) => store.Record is { } record && record.DataDirectory == _unreadable;

    public async Task CheckAsync(ManagerStore store, ClusterRegistry? registry, IEnumerable<ManagersView> views, CancellationToken cancel)
    {
        if (registry is not { IsStale: false } || store is not { Record: { Incarnation: > 0 } record, Etcd: { } etcd })
        {
            _outvoted = null;
            return;
        }
        var (different, others) = (0, views.Where(view => view.Serving && view.StoreToken == record.Token).ToList());
        foreach (var view in others)
        {
            if (view.Position.Incarnation != registry.Current.Incarnation || await registry.History.HasLostAsync(view.Position, cancel))
                different++;
        }
        var (later, members) = (others.Count(view => view.Position.Incarnation > registry.Current.Incarnation), etcd.Client.Members.Count);
        _isTie = different * 2 <= members;
        _outvoted = _isTie && (later == 0 || later * 2 != members) ? null
            // A member that is cut off differs because it is behind.
            : _outvoted?.Store == etcd && !store.IsCutOff ? _outvoted : (time.GetTimestamp(), etcd);
    }
}
