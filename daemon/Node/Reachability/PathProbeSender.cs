using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Reachability;

/// <summary>One of the two probes of a path.</summary>
internal readonly record struct PathProbe(NodePath Path, bool IsFullSize);

/// <summary>
/// Sends probes that the other node's kernel answers. The small one is a TCP connection to the discard port, which is refused: unlike a
/// ping, it also fails where checksum offload is broken. The full-size one is an echo request.
/// </summary>
internal sealed class PathProbeSender(IReadOnlyDictionary<NodePath, PathTarget> targets) : IProbeSender<PathProbe>
{
    private readonly Dictionary<(string Netns, IPAddress Source), EchoSocket> _echoSockets = [];
    private readonly List<PathProbe> _echoes = [];
    private readonly List<(PathProbe Probe, ConnectProbe Attempt)> _connects = [];

    public List<PathProbe> Send(List<PathProbe> probes)
    {
        var sent = new List<PathProbe>();
        foreach (var inNetwork in probes.GroupBy(probe => targets[probe.Path].Netns))
        {
            try
            {
                using var netns = NetworkNamespace.Open(NamedNamespaces.PathOf(inNetwork.Key));
                netns.Run(() => sent.AddRange(inNetwork.Select(Send)));
            }
            catch (KernelException)
            {
                // The network is being set up or removed on this node.
            }
        }
        return sent;
    }

    public IEnumerable<PathProbe> ReadAnswered()
    {
        var refused = _connects.FindAll(connect => connect.Attempt.IsAnswered());
        refused.ForEach(connect => connect.Attempt.Dispose());
        _connects.RemoveAll(refused.ToHashSet().Contains);
        return refused.Select(connect => connect.Probe).Concat(_echoSockets.Values.SelectMany(socket => socket.ReadReplies())
            .Where(sequence => sequence < _echoes.Count).Select(sequence => _echoes[sequence]));
    }

    public void Dispose()
    {
        _connects.ForEach(connect => connect.Attempt.Dispose());
        foreach (var socket in _echoSockets.Values)
            socket.Dispose();
    }

    private PathProbe Send(PathProbe probe)
    {
        var target = targets[probe.Path];
        if (!probe.IsFullSize)
        {
            // The attempt before stays open for a late answer. Older ones would only use up file descriptors.
            foreach (var earlier in _connects.Where(connect => connect.Probe == probe).SkipLast(1).ToList())
            {
                earlier.Attempt.Dispose();
                _connects.Remove(earlier);
            }

            _connects.Add((probe, new ConnectProbe(target.Source, target.Destination, ReachabilityProbes.Port)));
            return probe;
        }

        if (!_echoSockets.TryGetValue((target.Netns, target.Source), out var socket))
            _echoSockets[(target.Netns, target.Source)] = socket = new EchoSocket(target.Source, ReachabilityProbes.EchoIdentifier);
        socket.Send(target.Destination, (ushort)_echoes.Count, target.FullSize);
        _echoes.Add(probe);
        return probe;
    }
}
