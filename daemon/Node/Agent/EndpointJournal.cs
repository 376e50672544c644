using System.Collections.Immutable;
using System.Threading.Channels;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// Creations, updates and removals of this node's endpoints that no manager has committed yet. They are in effect on this node at once,
/// through <see cref="SnapshotFollower.Current"/>, and survive a restart. <see cref="JournalCommitter"/> sends them to the registry.
/// </summary>
internal sealed class EndpointJournal(JournalFiles files, SnapshotFollower follower, TimeProvider time)
{
    private readonly Channel<PendingChange> _added = Channel.CreateUnbounded<PendingChange>(new() { SingleReader = true });
    private volatile ImmutableDictionary<string, PendingChange> _entries = ImmutableDictionary<string, PendingChange>.Empty;

    // The entries as values: a published version must not change with them.
    private ImmutableDictionary<string, (EndpointEdit Edit, IReadOnlyList<Endpoint> Predecessors)> _edits = [];

    // Endpoints that a manager reported as already removed, while this node's snapshot still has them.
    private ImmutableList<Endpoint> _outdated = [];

    /// <summary>Held by whoever reads the current state to decide on a change.</summary>
    public Lock Gate { get; } = new();

    /// <summary>Each entry once, when it is added.</summary>
    public ChannelReader<PendingChange> Added => _added.Reader;

    /// <summary>Oldest first.</summary>
    public IReadOnlyList<PendingChange> Pending => [.. _entries.Values.OrderBy(entry => entry.Since)];

    public IReadOnlyList<PendingChange> Removals => [.. Pending.Where(entry => entry.Edit.IsRemoval)];

    public IReadOnlyList<Endpoint> Created =>
        [.. _entries.Values.Select(entry => entry.Edit).Where(edit => edit.IsCreation).Select(edit => edit.Endpoint!)];

    /// <summary>
    /// The registry as a node shows it to its users. An endpoint whose namespace has merely vanished stays listed until a manager has
    /// removed it, unless containers have started again here and may have its name and addresses.
    /// </summary>
    public Snapshot Listed
    {
        get
        {
            var current = follower.Current;
            var entries = _entries;
            return entries.IsEmpty || entries.Values.Any(entry => entry.Edit.IsCreation) ? current : current.With(
            [
                .. entries.Values.Where(entry => entry is { Edit.IsRemoval: true, IsSaved: false })
                    .Select(entry => follower.Committed.Endpoints.GetValueOrDefault(entry.Id)).OfType<Endpoint>()
                    .Where(endpoint => current.Networks.ContainsKey(endpoint.NetworkId)),
            ]);
        }
    }

    public PendingChange? Find(string endpointId) => _entries.GetValueOrDefault(endpointId);

    /// <summary>Reads what the previous run of the daemon left. Call it before the first apply.</summary>
    public void Resume() => Supervisor.Guard(JournalFiles.Name, "", () =>
    {
        lock (Gate)
        {
            foreach (var (id, edit) in files.Read())
                Set(id, edit, save: false).IsSaved = true;
        }
    });

    /// <param name="mayBeRegistered">A request to create an endpoint with this id was not answered.</param>
    /// <exception cref="IOException">The disk refuses; nothing has changed.</exception>
    public PendingChange Create(Endpoint endpoint, bool mayBeRegistered)
    {
        lock (Gate)
        {
            mayBeRegistered |= Find(endpoint.Id)?.MayBeRegistered ?? follower.Committed.Endpoints.ContainsKey(endpoint.Id);
            var entry = Set(endpoint.Id, new EndpointEdit(endpoint), save: true);
            entry.MayBeRegistered = mayBeRegistered;
            return entry;
        }
    }

    /// <param name="after">The result of the request.</param>
    /// <exception cref="IOException">The disk refuses; nothing has changed.</exception>
    public PendingChange Update(Endpoint after, EndpointUpdateRequest request)
    {
        lock (Gate)
        {
            var before = Find(after.Id)?.Edit;
            return Set(after.Id, new EndpointEdit(after, before?.IsCreation == true ? null : Merge(before?.Update, request)), save: true);
        }
    }

    /// <param name="durably">False if the next run of the daemon would see for itself that the endpoint has ended.</param>
    /// <returns>Null: there is nothing to commit, because no manager ever heard of the endpoint.</returns>
    public PendingChange? Remove(string id, bool durably)
    {
        lock (Gate)
        {
            if (Find(id) is { MayBeRegistered: false } unsent)
            {
                Drop(unsent);
                return null;
            }
            var entry = Set(id, new EndpointEdit(null), save: false);
            // A full disk must not keep a container attached.
            if (durably || entry.IsSaved)
                entry.IsSaved |= Supervisor.Guard(JournalFiles.Name, id, () => files.Write(id, entry.Edit));
            return entry;
        }
    }

    /// <summary>What to send for an entry; null: it has left the journal.</summary>
    public EndpointEdit? BeginCommit(PendingChange entry)
    {
        lock (Gate)
        {
            entry.MayBeRegistered = true;
            return entry.Done.Task.IsCompleted ? null : entry.Edit;
        }
    }

    /// <summary>Takes an entry out, unless it has changed since <paramref name="edit"/>.</summary>
    public void Complete(PendingChange entry, EndpointEdit edit)
    {
        lock (Gate)
        {
            if (!ReferenceEquals(entry.Edit, edit))
                return;
            if (edit.IsRemoval && follower.Committed.Endpoints.TryGetValue(entry.Id, out var outdated))
                _outdated = _outdated.Add(outdated);
            Drop(entry);
        }
    }

    /// <summary>Replaces what a manager refused, unless the entry has changed since <paramref name="edit"/>.</summary>
    public void Amend(PendingChange entry, EndpointEdit edit, EndpointEdit amended)
    {
        lock (Gate)
        {
            if (ReferenceEquals(entry.Edit, edit))
                Set(entry.Id, amended, save: true);
        }
    }

    private PendingChange Set(string id, EndpointEdit edit, bool save)
    {
        if (save)
            files.Write(id, edit);
        var known = Find(id);
        var entry = known ?? new PendingChange(id, edit, time.GetTimestamp());
        if ((edit.Endpoint ?? entry.Edit.Endpoint ?? follower.Committed.Endpoints.GetValueOrDefault(id)) is { } endpoint)
            (entry.Name, entry.Netns) = (endpoint.Name, endpoint.Netns);
        entry.Predecessors = edit.IsCreation ? [.. entry.Predecessors.UnionBy(Predecessors(edit.Endpoint!), old => old.Id)] : [];
        (entry.Edit, entry.IsSaved) = (edit, entry.IsSaved || save);
        (_entries, _edits) = (_entries.SetItem(id, entry), _edits.SetItem(id, (edit, entry.Predecessors)));
        Publish();
        if (known is null)
            _added.Writer.TryWrite(entry);
        return entry;
    }

    private IEnumerable<Endpoint> Predecessors(Endpoint endpoint) =>
        follower.Committed is var committed && committed.Nodes.TryGetValue(endpoint.NodeId, out var node)
            ? committed.EndpointsOf(node).Where(old => old.NetworkId == endpoint.NetworkId
                && Reserves.AddressesOf(old).Intersect(Reserves.AddressesOf(endpoint)).Any())
            : [];

    private void Drop(PendingChange entry)
    {
        if (entry.IsSaved)
            files.Delete(entry.Id);
        (_entries, _edits) = (_entries.Remove(entry.Id), _edits.Remove(entry.Id));
        Publish();
        entry.Done.TrySetResult();
    }

    private void Publish()
    {
        var (edits, outdated) = (_edits, _outdated = _outdated.FindAll(old => LocalChanges.IsIn(follower.Committed, old)));
        follower.SetLocal(() => new LocalChanges(
            [.. edits.Values.Where(one => one.Edit.IsCreation).Select(one => one.Edit.Endpoint!)],
            [.. edits.Values.Where(one => one.Edit.Update is not null).Select(one => one.Edit.Endpoint!)],
            [.. edits.Where(one => one.Value.Edit.IsRemoval).Select(one => one.Key)])
        {
            Outdated = outdated.RemoveAll(old => edits.ContainsKey(old.Id)),
            Predecessors = edits.SelectMany(one => one.Value.Predecessors, (one, old) => (one.Key, old))
                .ToLookup(pair => pair.Key, pair => pair.old),
        });
    }

    private static EndpointUpdateRequest Merge(EndpointUpdateRequest? first, EndpointUpdateRequest second) => second with
    {
        State = second.State ?? first?.State,
        Weight = second.Weight ?? first?.Weight,
        Name = second.Name ?? first?.Name,
        Service = second.Service ?? first?.Service,
        Further = second.Further ?? first?.Further,
        Aliases = second.Aliases ?? first?.Aliases,
        Health = second.Health ?? first?.Health,
        Netns = second.Netns ?? first?.Netns,
        Interface = second.Interface ?? first?.Interface,
        Labels = second.Labels ?? first?.Labels,
    };
}
