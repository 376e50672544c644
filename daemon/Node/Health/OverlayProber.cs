using System.Collections.Immutable;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Health;

/// <summary>
/// Finds the nodes whose backends this node cannot reach through the overlay. A backend is checked by its own node, and heartbeats use the
/// underlay, so neither shows a blocked tunnel. The result only goes into the health summary, and moves no traffic.
/// </summary>
internal sealed class OverlayProber(string nodeId, Func<Snapshot> current)
{
    // The other node's kernel refuses a connection to the discard port, which is answer enough.
    private const int Port = 9, MaxSample = 16, FailuresToReport = 8;

    // With its one retransmission, a broken path is tested every second, so that a repair shows soon.
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(10), RetryPause = TimeSpan.FromSeconds(0.5),
        Timeout = TimeSpan.FromSeconds(1.5);

    private volatile ImmutableDictionary<string, int> _failures = ImmutableDictionary<string, int>.Empty;

    /// <summary>Each as <see cref="NodeObservations.PathTo"/> names it.</summary>
    public IEnumerable<string> Broken => _failures.Where(path => path.Value >= FailuresToReport).Select(path => path.Key);

    public Loop Loop => new("overlay paths", ProbeSampleAsync) { FirstWait = Period };

    private async Task<TimeSpan> ProbeSampleAsync(CancellationToken stop)
    {
        var paths = Paths(current()).OrderBy(path => !_failures.ContainsKey(path.Id)).Take(_failures.Count + MaxSample).ToList();
        var failed = await Task.WhenAll(paths.Select(path => FailsAsync(path, stop)));
        _failures = paths.Where((_, i) => failed[i])
            .ToImmutableDictionary(path => path.Id, path => _failures.GetValueOrDefault(path.Id) + 1);
        return _failures.IsEmpty ? Period : RetryPause;
    }

    /// <summary>For each node with backends, one shared network with encryption and one without, in random order.</summary>
    private IEnumerable<Path> Paths(Snapshot snapshot)
    {
        var networks = LocalNetworks.WithIngress(snapshot, nodeId).ToList();
        if (networks.Count == 0)
            return [];
        var ingress = new Lazy<IngressAddresses>(() => new(snapshot.Nodes.Keys));
        return (from node in snapshot.DataNodes.Shuffle()
                where node.Id != nodeId && node.State == NodeState.Ready && snapshot.EndpointsOf(node).Any(one => one.ServiceId is not null)
                from network in networks
                select PathTo(node, network)).OfType<Path>().DistinctBy(path => path.Id);

        // Without a container in a network, a node uses its ingress address, as its host's clients and published ports do.
        Path? PathTo(Node node, Network network)
        {
            if (snapshot.NodeEndpoint(node.Id, network.Id) is not { } target)
                return null;
            var (id, v6) = (NodeObservations.PathTo(node.Id, network), network.Subnet4 is null);
            return snapshot.NodeEndpoint(nodeId, network.Id) is { } own
                ? new(id, network, own.Address4 ?? own.Address6!, target.Address4 ?? target.Address6!)
                : HostAccess.SettingOf(node) is null ? null : new(id, network, ingress.Value.Of(nodeId, v6), ingress.Value.Of(node.Id, v6));
        }
    }

    private async Task<bool> FailsAsync(Path path, CancellationToken stop)
    {
        var (source, target) = (path.Source, path.Target);
        using var timeout = stop.WithTimeout(Timeout);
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

    private sealed record Path(string Id, Network Network, IPAddress Source, IPAddress Target);
}
