using OverlayNet.Contracts;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Reachability;

/// <summary>Connects the parts that keep a node's reachability table current.</summary>
internal sealed class ReachabilityAgent
{
    private readonly BackendMonitor _backends;
    private readonly VipHandover _handover;

    /// <param name="http">To other nodes.</param>
    public ReachabilityAgent(ReachabilityStore store, IClusterView cluster, ManagerContact managers, HealthAgent checks,
        FloatingVipRunner vips, HttpClient http, EventLogger events, TimeProvider time)
    {
        var (paths, segments) = (new PathProber(cluster, store, events, time), new SegmentProber(cluster, vips, store, time));
        _backends = new BackendMonitor(cluster, managers, checks, store, http, time);
        _handover = new VipHandover(cluster, vips, paths, segments, checks, store, http, time);
        Loops = [paths.Loop, segments.Loop, _backends.Loop, _handover.Loop];
    }

    public IReadOnlyList<Loop> Loops { get; }

    /// <inheritdoc cref="BackendMonitor.OwnBackends()"/>
    public List<OwnBackendState> OwnBackends() => _backends.OwnBackends();

    /// <inheritdoc cref="VipHandover.OwnAbilities"/>
    public List<VipAbility> OwnAbilities() => _handover.OwnAbilities();
}
