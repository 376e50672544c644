using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Flows;

namespace OverlayNet.Tools.Capture.Cluster;

/// <summary>The states that the registry had in the last seconds, so that a packet meets the state of its own time. Thread-safe.</summary>
internal sealed class ClusterHistory
{
    /// <summary>How long nodes may disagree after a change without anything being wrong.</summary>
    public const long GraceNs = 5_000_000_000;

    // Bounds the memory in a large cluster: one state stands for this many endpoints, at least.
    private const int MaxEndpoints = 100_000, MaxStates = 256, MinStates = 2;
    private readonly Lock _lock = new();
    private readonly RecentTable<IPAddress, long> _removedNs = new();
    private volatile State[] _states;

    /// <param name="isCurrent">False: it comes from the disk, or from a daemon that has no contact with the managers.</param>
    public ClusterHistory(RegistrySnapshot snapshot, long timeNs, bool isCurrent) => _states = [new(timeNs, new(snapshot), isCurrent)];

    public ClusterView Latest => _states[^1].View;

    /// <param name="snapshot">Null: it has not changed.</param>
    public void Add(RegistrySnapshot? snapshot, long timeNs, bool isCurrent)
    {
        lock (_lock)
        {
            var last = _states[^1];
            if (snapshot is null && isCurrent == last.IsCurrent)
                return;
            var view = snapshot is null ? last.View : new ClusterView(snapshot);
            var kept = view.Snapshot.Endpoints.Select(endpoint => endpoint.Id).ToHashSet();
            foreach (var address in last.View.Snapshot.Endpoints.Where(one => !kept.Contains(one.Id)).SelectMany(ClusterView.AddressesOf))
                _removedNs.Set(address, timeNs);
            var recent = _states.Count(state => timeNs - state.SinceNs < 4 * GraceNs) + 1;
            var room = Math.Clamp(MaxEndpoints / (view.Snapshot.Endpoints.Count + 1), MinStates, MaxStates) - 1;
            _states = [.. _states.TakeLast(Math.Min(recent, room)), new(timeNs, view, isCurrent)];
        }
    }

    /// <summary>For a time before the history, its oldest state.</summary>
    public ClusterView At(long timeNs) => StateAt(timeNs).View;

    /// <summary>Whether <see cref="At"/> is really the registry of that time.</summary>
    public bool Knows(long timeNs) => StateAt(timeNs) is { IsCurrent: true } state && timeNs >= state.SinceNs - GraceNs / 5;

    /// <summary>All states that the registry had within <see cref="GraceNs"/> of that time, as far as they are known yet.</summary>
    public IEnumerable<ClusterView> Around(long timeNs) => _states.Where(state => Math.Abs(state.SinceNs - timeNs) <= GraceNs)
        .Select(state => state.View).Prepend(At(timeNs - GraceNs));

    /// <summary>Whether an endpoint with this address was removed within <see cref="GraceNs"/> of that time.</summary>
    public bool WasRemoved(IPAddress address, long timeNs)
    {
        lock (_lock)
            return _removedNs.TryGet(address, out var removedNs) && Math.Abs(removedNs - timeNs) <= GraceNs;
    }

    private State StateAt(long timeNs)
    {
        var states = _states;
        var at = states.Length - 1;
        while (at > 0 && states[at].SinceNs > timeNs)
            at--;
        return states[at];
    }

    private sealed record State(long SinceNs, ClusterView View, bool IsCurrent);
}
