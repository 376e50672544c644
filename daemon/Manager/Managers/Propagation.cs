using System.Collections.Concurrent;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// Waits until nodes have applied a revision. Nothing is learned or flooded in an overlay, so another node can answer a new container
/// only after it has applied the revision that added it.
/// </summary>
/// <param name="askOtherManagers">Fetches the heartbeats that other managers have received; returns at once.</param>
internal sealed class Propagation(Action askOtherManagers, TimeProvider time)
{
    /// <summary>The longest that a slow node delays a container's start.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    /// <summary>A node without a heartbeat for this long is not waited for: its daemon is down or unreachable.</summary>
    public static readonly TimeSpan MaxHeartbeatAge = TimeSpan.FromSeconds(4);

    private static readonly Backoff Poll = new(TimeSpan.FromMilliseconds(1), TimeSpan.FromMilliseconds(50));

    // The applied revision at which a node ran into the timeout, by node id. It delays no further start until it makes progress.
    private readonly ConcurrentDictionary<string, long> _stuckAt = new();

    /// <param name="nodes">The current progress of the nodes to wait for.</param>
    public async Task<PropagationReport> WaitAsync(long revision, Func<IEnumerable<NodeProgress>> nodes, CancellationToken cancellation)
    {
        var started = time.GetTimestamp();
        for (var pause = Poll.Min; ; pause = Poll.After(pause))
        {
            var behind = nodes().Where(node => node.AppliedRevision < revision).ToList();
            var awaited = behind.FindAll(IsWorthWaitingFor);
            if (awaited.Count == 0 || time.GetElapsedTime(started) >= Timeout)
            {
                foreach (var node in awaited)
                    _stuckAt[node.Node.Id] = node.AppliedRevision;
                return new PropagationReport { Behind = [.. behind.Select(node => node.Node.Name).Order(StringComparer.Ordinal)] };
            }
            if (awaited.Exists(node => !node.Direct))
                askOtherManagers();
            // The pause is for other managers' nodes, and for nodes that fall silent.
            await await Task.WhenAny(Task.Delay(pause, time, cancellation), Task.WhenAll(awaited.Select(node => node.Next)));
        }
    }

    private bool IsWorthWaitingFor(NodeProgress node) =>
        node.Age < MaxHeartbeatAge && !(_stuckAt.TryGetValue(node.Node.Id, out var stuckAt) && stuckAt == node.AppliedRevision);
}
