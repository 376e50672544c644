using System.Collections.Concurrent;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.Loops;
using OverlayNet.Kernel.WireGuard;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// Waits for the first WireGuard handshake with the other nodes of an encrypted network. Both ends of a new tunnel start one at about the
/// same time. If the two cross, or one is lost, nothing passes until WireGuard tries again, five seconds later.
/// </summary>
/// <param name="peers">Reads the peers of this node's devices.</param>
internal sealed class TunnelHandshakes(Func<IEnumerable<WireGuardPeer>> peers, TimeProvider time)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(6);
    private static readonly Backoff Poll = new(TimeSpan.FromMilliseconds(5), TimeSpan.FromMilliseconds(100));

    // Ids of nodes that did not answer in time. They delay no further container until they have answered.
    private readonly ConcurrentDictionary<string, bool> _unreachable = new();

    /// <param name="behind">Names of nodes that have not applied the endpoint, and may not know this node yet.</param>
    /// <returns>The names of the nodes that did not answer in time.</returns>
    public async Task<IReadOnlyList<string>> WaitAsync(Snapshot snapshot, Endpoint endpoint, IReadOnlyList<string> behind)
    {
        if (snapshot.Networks.GetValueOrDefault(endpoint.NetworkId) is not { Encrypted: true })
            return [];
        var waiting = snapshot.Nodes.Values.Where(node => node.State == NodeState.Ready && node.Id != endpoint.NodeId
            && snapshot.NodeEndpoint(node.Id, endpoint.NetworkId) is not null && NodeTunnel.Of(node) is not null
            && !behind.Contains(node.Name)).ToList();
        var begun = time.GetTimestamp();
        for (var pause = Poll.Min; waiting.Count > 0; pause = Poll.After(pause))
        {
            var answered = peers().Where(peer => peer.HandshakeUnixSeconds > 0).Select(peer => peer.PublicKey).ToHashSet();
            foreach (var node in waiting.FindAll(node => node.Tunnel!.Keys().Any(key => answered.Contains(key.PublicKey))))
            {
                _unreachable.TryRemove(node.Id, out _);
                waiting.Remove(node);
            }
            waiting.RemoveAll(node => _unreachable.ContainsKey(node.Id));
            if (waiting.Count == 0 || time.GetElapsedTime(begun) >= Timeout)
                break;
            await Task.Delay(pause, time);
        }
        waiting.ForEach(node => _unreachable[node.Id] = true);
        return waiting.ConvertAll(node => node.Name);
    }
}
