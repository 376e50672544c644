using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Health;

/// <summary>Keeps the choices of <see cref="ExternalProbers"/>, each of which sorts all nodes, while only containers change.</summary>
internal sealed class ExternalProberCache
{
    private readonly Dictionary<string, IReadOnlyList<Node>> _probers = [];
    private Snapshot _last = Snapshot.Empty;

    public IReadOnlyList<Node> Of(Snapshot snapshot, Backend backend)
    {
        if (snapshot.EndpointChangesSince(_last)?.SelectMany(one => one.Versions).All(one => one.Kind != EndpointKind.Node) != true)
            _probers.Clear();
        _last = snapshot;
        return _probers.TryGetValue(backend.Id, out var known) ? known : _probers[backend.Id] = [.. ExternalProbers.Of(snapshot, backend)];
    }
}
