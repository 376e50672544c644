using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// Replaces this node's key without a lost packet. A device has one key, so the new one gets a second device and address. When all peers
/// have shaken hands with it, it becomes the active one; when all send to it, the old one goes. A restart goes on from the keys' file.
/// </summary>
/// <param name="schedule">Age at which a key is replaced; zero: only when asked.</param>
/// <param name="changed">The keys are other ones: apply and publish them.</param>
internal sealed class KeyRotation(TunnelKeys keys, TimeSpan schedule, SnapshotFollower follower, Func<PeerRoutes> routes, Action changed,
    EventLogger events, TimeProvider time)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1), PeriodWhileRotating = TimeSpan.FromMilliseconds(500);

    // For packets that are on their way; and for peers of earlier releases, which acknowledge nothing and hear of a key within a second.
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(1), GraceOfPeers = TimeSpan.FromSeconds(5);

    // A restart of wireguard-go ends its sessions, which must be back before their absence counts. Handshakes repeat every 5 s.
    private static readonly TimeSpan ResumeDelay = TimeSpan.FromSeconds(7);
    private volatile IReadOnlyList<string>? _onOldKey;
    private long _awaitedAt = time.GetTimestamp();

    /// <summary>Whom a rotation waits for; null: none is under way.</summary>
    public string? WaitsFor { get; private set; }

    public void Heard(HeartbeatResponse answer) => _onOldKey = answer.OnOldKey;

    /// <summary>Continues a rotation that a restart has interrupted.</summary>
    public Loop Resume()
    {
        var isRotating = keys.Current.Standby is not null;
        if (isRotating)
            WaitsFor = "new handshakes";
        return new Loop("key rotation", () =>
        {
            Step(follower.Current, keys.Current, time.GetUtcNow());
            return keys.Current.Standby is null ? Period : PeriodWhileRotating;
        })
        { FirstWait = isRotating ? ResumeDelay + PeriodWhileRotating : Period, IsFixedRate = true };
    }

    private void Step(Snapshot snapshot, StoredKeys own, DateTimeOffset now)
    {
        // Each step begins only when the registry has the one before.
        if (snapshot.Nodes.GetValueOrDefault(own.NodeId) is not { } self || self.Tunnel != keys.Published())
            return;
        if (own.Standby is not { } standby)
        {
            var isDue = schedule > TimeSpan.Zero && now.ToUnixTimeMilliseconds() - own.SinceUnixMs >= schedule.TotalMilliseconds;
            if (isDue || self.RetiredKey == own.Active.Public.PublicKey)
                Advance(own with { Standby = keys.Make(own.Active.Public.Generation + 1) }, "new WireGuard key published");
            return;
        }
        var isOffered = standby.Public.Generation > own.Active.Public.Generation;
        var awaited = isOffered ? Awaited(snapshot, own.NodeId, own.Active, standby, null, now)
            : _onOldKey is { } behind ? Awaited(snapshot, own.NodeId, standby, own.Active, behind, now)
            : ["the managers"];
        WaitsFor = awaited.Count > 0 ? string.Join(", ", awaited) : "packets in flight";
        if (awaited.Count > 0)
            _awaitedAt = time.GetTimestamp();
        else if (isOffered)
            Advance(own with { Active = standby, Standby = own.Active, SinceUnixMs = now.ToUnixTimeMilliseconds() },
                "switched to the new WireGuard key");
        else if (time.GetElapsedTime(_awaitedAt) >= (snapshot.Peers.IsEmpty ? Grace : GraceOfPeers))
            Advance(own with { Standby = null }, "old WireGuard key removed");

        void Advance(StoredKeys next, string what)
        {
            keys.Replace(next);
            (_onOldKey, WaitsFor, _awaitedAt) = (null, next.Standby is null ? null : "the managers", time.GetTimestamp());
            events("tunnel", "rotate", self.Name, what, snapshot.Revision);
            changed();
        }
    }

    /// <summary>Whether a peer's managers may not know yet that this node has two keys, and which of them is active.</summary>
    private static bool IsUnaware(Peer peer, string nodeId, OwnKey active) => peer.Site.Usage is { } usage
        ? usage.Rotations.GetValueOrDefault(nodeId) != active.Public.Generation
        : peer.Silence is not null;

    private static bool IsBehind(Peer peer, PeerNode node, string nodeId, OwnKey active) =>
        IsUnaware(peer, nodeId, active) || peer.Site.Usage?.Behind.Contains(node.Id) == true;

    /// <summary>
    /// Names of the nodes that would lose packets: they have a session with the old key, and none with the new one or do not send to it
    /// yet. That includes a node whose daemon is stopped while its kernel goes on, but not one that is down. A peer's node also
    /// counts without a session if it is reached through a gateway, or if its managers could not tell it of the keys when it returns.
    /// </summary>
    /// <param name="behind">This cluster's nodes that do not send to the new key yet; null: it is not active yet.</param>
    private List<string> Awaited(Snapshot snapshot, string nodeId, OwnKey old, OwnKey next, IReadOnlyList<string>? behind,
        DateTimeOffset now)
    {
        var devices = TunnelDevices.Read(ObjectNames.TunnelNetns(nodeId));
        var (withOld, withNext) = (Sessions(old), Sessions(next));
        return [.. snapshot.Nodes.Values.Where(node => node.State != NodeState.Down)
            .Select(node => (node.Name, Tunnel: NodeTunnel.Of(node), IsBehind: behind?.Contains(node.Id) == true))
            .Concat(snapshot.Peers.Values.SelectMany(peer => peer.Site.Nodes, (peer, node) => (Name: peer.NameOf(node),
                Tunnel: (NodeTunnel?)node.Tunnel, IsBehind: behind is not null && IsBehind(peer, node, nodeId, next))))
            .Where(node => (node.Tunnel?.Keys() ?? [])
                .Any(key => withOld.Contains(key.PublicKey) && (!withNext.Contains(key.PublicKey) || node.IsBehind)))
            .Select(node => node.Name)
            .Union(from peer in PeerRoutes.PeersOf(snapshot, nodeId)
                   from node in peer.Site.Nodes
                   let active = behind is null ? old : next
                   where IsUnaware(peer, nodeId, active) || (routes().To(peer, node) > 0 && IsBehind(peer, node, nodeId, active))
                   select peer.NameOf(node))
            .Order(StringComparer.Ordinal)];

        HashSet<string> Sessions(OwnKey key) =>
            [.. (devices.GetValueOrDefault(ObjectNames.TunnelDevice(nodeId, key.Public.Generation))?.Peers ?? [])
                .Where(peer => peer.HasSession(now)).Select(peer => peer.PublicKey)];
    }
}
