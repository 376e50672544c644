using System.Collections.Concurrent;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.WireGuard;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// Waits until the tunnel carries packets to and from the other nodes of an encrypted network. Both ends of a new tunnel start a handshake
/// at about the same time. If the two cross, nothing passes until WireGuard tries again after 5 s. wireguard-go may also record a crossed
/// handshake as complete, and then tries again only after 15 s without a reply. So only an echo proves that the tunnel works.
/// </summary>
/// <param name="peers">Reads the peers of this node's devices.</param>
/// <param name="echo">See <see cref="TunnelEcho.AnsweringAsync"/>.</param>
internal sealed class TunnelReadiness(Func<IEnumerable<WireGuardPeer>> peers,
    Func<IReadOnlyList<IPAddress>, Task<IReadOnlyCollection<IPAddress>>> echo, TimeProvider time)
{
    private static readonly TimeSpan HandshakeTimeout = TimeSpan.FromSeconds(6), EchoTimeout = TimeSpan.FromSeconds(17);

    // By node id: its last handshake when it did not answer in time. It delays no further container until there is a newer one.
    private readonly ConcurrentDictionary<string, long> _unreachable = new();

    /// <param name="behind">Names of nodes that have not applied the endpoint, and may not know this node yet.</param>
    /// <returns>The names of the nodes that did not answer in time.</returns>
    public async Task<IReadOnlyList<string>> WaitAsync(Snapshot snapshot, Endpoint endpoint, IReadOnlyList<string> behind)
    {
        if (snapshot.Networks.GetValueOrDefault(endpoint.NetworkId) is not { Encrypted: true } network)
            return [];
        var waiting = snapshot.Nodes.Values.Where(node => node.State == NodeState.Ready && node.Id != endpoint.NodeId
            && snapshot.NodeEndpoint(node.Id, endpoint.NetworkId) is not null && NodeTunnel.Of(node) is not null
            && !behind.Contains(node.Name)).ToList();
        var (vteps, begun, silent) = (new Vteps(snapshot.ClusterId, snapshot.Nodes.Values), time.GetTimestamp(), new List<string>());
        while (waiting.Count > 0)
        {
            var handshakes = peers().ToLookup(peer => peer.PublicKey, peer => peer.HandshakeUnixSeconds);
            foreach (var node in waiting.ToList())
            {
                var handshake = node.Tunnel!.Keys().SelectMany(key => handshakes[key.PublicKey]).DefaultIfEmpty().Max();
                if (time.GetElapsedTime(begun) >= (handshake == 0 ? HandshakeTimeout : EchoTimeout))
                {
                    _unreachable[node.Id] = handshake;
                    silent.Add(node.Name);
                }
                if (_unreachable.TryGetValue(node.Id, out var failed) && failed == handshake)
                    waiting.Remove(node);
                else
                    _unreachable.TryRemove(node.Id, out _);
            }
            var answered = waiting.Count == 0 ? [] : await echo(waiting.ConvertAll(node => vteps.Of(network, node)));
            waiting.RemoveAll(node => answered.Contains(vteps.Of(network, node)));
        }
        return silent;
    }
}
