using System.Collections.Immutable;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Sync;

/// <summary>One version of the registry as this node uses it: what is committed, with the node's own changes on top.</summary>
public sealed class LocalRegistry
{
    // Made at first use: when many containers end at once, most versions are never read.
    private readonly Lazy<LocalChanges> _changes;
    private readonly Lazy<Snapshot> _merged;

    private LocalRegistry(Snapshot committed, ImmutableDictionary<string, Endpoint> held, Lazy<LocalChanges> changes, long version)
    {
        (Committed, Held, _changes, ChangesVersion) = (committed, held, changes, version);
        _merged = new(() => Changes.ApplyTo(committed.With([.. held.Values])));
    }

    public static LocalRegistry Empty { get; } = new(Snapshot.Empty, [], new(LocalChanges.None), 0);

    public Snapshot Committed { get; }

    /// <summary>Endpoints that this node goes on using although a registry of another incarnation lacks them; by id.</summary>
    public ImmutableDictionary<string, Endpoint> Held { get; }

    public LocalChanges Changes => _changes.Value;

    /// <summary>Counts the versions of <see cref="Changes"/>, which alter <see cref="Merged"/> without altering its revision.</summary>
    public long ChangesVersion { get; }

    public Snapshot Merged => _merged.Value;

    public LocalRegistry With(Snapshot committed, ImmutableDictionary<string, Endpoint> held) =>
        new(committed, held, _changes, ChangesVersion);

    public LocalRegistry With(Func<LocalChanges> changes) => new(Committed, Held, new(changes), ChangesVersion + 1);
}
