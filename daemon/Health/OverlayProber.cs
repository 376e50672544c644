using System.Collections.Immutable;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Health;

/// <summary>
/// Finds the nodes whose backends this node cannot reach through the overlay. A backend is checked by its own node, and heartbeats use the
/// underlay, so neither shows a blocked tunnel. The result only goes into the health summary, and moves no traffic.
/// </summary>
internal sealed class OverlayProber(string nodeId, Func<Snapshot> current, TimeProvider time)
{
    // The other node's kernel refuses a connection to the discard port, which is answer enough.
    private const int Port = 9, MaxSample = 16, FailuresToReport = 5;
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(10), RetryPause = TimeSpan.FromSeconds(1),
        Timeout = TimeSpan.FromSeconds(2);

    private volatile ImmutableDictionary<string, int> _failures = ImmutableDictionary<string, int>.Empty;

    /// <summary>Each as <see cref="NodeObservations.PathTo"/> names it.</summary>
    public IEnumerable<string> Broken => _failures.Where(path => path.Value >= FailuresToReport).Select(path => path.Key);

    public async Task RunAsync(CancellationToken stop)
    {
        while (true)
        {
            await Task.Delay(_failures.IsEmpty ? Period : RetryPause, time, stop);
            var paths = Paths(current()).OrderBy(path => !_failures.ContainsKey(path.Id)).Take(_failures.Count + MaxSample).ToList();
            var failed = await Task.WhenAll(paths.Select(path => FailsAsync(path, stop)));
            _failures = paths.Where((_, i) => failed[i])
                .ToImmutableDictionary(path => path.Id, path => _failures.GetValueOrDefault(path.Id) + 1);
        }
    }

    /// <summary>For each node with backends, one shared network with encryption and one without, in random order.</summary>
    private IEnumerable<Path> Paths(Snapshot snapshot)
    {
        List<Endpoint> own = snapshot.Nodes.TryGetValue(nodeId, out var self)
            ? [.. snapshot.EndpointsOf(self).Where(endpoint => endpoint.Kind == EndpointKind.Node)]
            : [];
        return (from node in snapshot.DataNodes.Shuffle()
                where node.Id != nodeId && node.State == NodeState.Ready && snapshot.EndpointsOf(node).Any(one => one.ServiceId is not null)
                from source in own
                let target = snapshot.NodeEndpoint(node.Id, source.NetworkId)
                let network = snapshot.Networks.GetValueOrDefault(source.NetworkId)
                where target is not null && network is not null
                select new Path(NodeObservations.PathTo(node.Id, network), network, source, target)).DistinctBy(path => path.Id);
    }

    private async Task<bool> FailsAsync(Path path, CancellationToken stop)
    {
        var (source, target) = (path.Source.Address4 ?? path.Source.Address6!, path.Target.Address4 ?? path.Target.Address6!);
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(stop);
        timeout.CancelAfter(Timeout);
        try
        {
            using var socket = Open(path.Network, source.AddressFamily);
            socket.Bind(new IPEndPoint(source, 0));
            await socket.ConnectAsync(target, Port, timeout.Token);
            return false;
        }
        catch (OperationCanceledException) when (!stop.IsCancellationRequested)
        {
            return true;
        }
        catch (Exception e) when (e is SocketException or KernelException)
        {
            // Other errors are this node's own, such as a network that is being set up.
            return e is SocketException { SocketErrorCode: SocketError.HostUnreachable };
        }
    }

    private Socket Open(Network network, AddressFamily family)
    {
        using var netns = NetworkNamespace.Open(NamedNamespaces.PathOf(ObjectNames.Netns(nodeId, network)));
        return netns.Run(() => new Socket(family, SocketType.Stream, ProtocolType.Tcp));
    }

    private sealed record Path(string Id, Network Network, Endpoint Source, Endpoint Target);
}
