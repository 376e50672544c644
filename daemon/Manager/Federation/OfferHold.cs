using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Federation;

/// <summary>
/// Keeps a registry that may have gone back from sending old keys and backends to peers, which keep the last offer meanwhile.
/// </summary>
/// <param name="isRolledBack">Whether a node has shown changes that the registry has lost.</param>
internal sealed class OfferHold(ClusterRegistry registry, Func<bool> isRolledBack, TimeProvider time)
{
    // Running nodes reconnect and report within this time. Those that are off must not hold up the offer.
    private static readonly TimeSpan ReportTime = TimeSpan.FromSeconds(5);

    private readonly HashSet<string> _peersAtStart = [.. registry.Current.Peers.Keys];
    private readonly long _startedAt = time.GetTimestamp();
    private readonly Lock _gate = new();
    private (long Number, long SeenAt) _generation;

    /// <summary>Delays a peer's change until the nodes have had time to report that the peer was removed or lost access.</summary>
    /// <param name="peer">As it was when the request was authorized.</param>
    /// <exception cref="RegistryException">That happened, or is still unknown.</exception>
    public async Task AdmitChangeAsync(Peer peer, CancellationToken cancel)
    {
        var began = time.GetTimestamp();
        while (Holds(peer) && time.GetElapsedTime(began) < 2 * ReportTime)
            await Task.Delay(ReportTime / 50, time, cancel);
        if (Holds(peer) || registry.Current.Peers.GetValueOrDefault(peer.Id) is not { } now
            || (now.SecretHash, now.Allow) != (peer.SecretHash, peer.Allow))
            throw Refuse.Unavailable("the remote data centre is recovering from a restore or rollback");
    }

    public bool Holds(Peer peer)
    {
        lock (_gate)
        {
            if (_generation.Number != registry.Current.Incarnation)
                _generation = (registry.Current.Incarnation, time.GetTimestamp());
            return isRolledBack() || (_peersAtStart.Contains(peer.Id) && time.GetElapsedTime(_startedAt) < ReportTime)
                || (time.GetElapsedTime(_generation.SeenAt) < ReportTime && registry.Nodes.WaitingFor.Count > 0);
        }
    }
}
