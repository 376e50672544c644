using System.Collections.Immutable;
using System.Text.Json.Serialization;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Agent;

/// <param name="Route">As in <see cref="PeerRoutes.Chosen"/>.</param>
internal sealed record StoredRoute(string Peer, string Node, ushort? Route);

internal sealed record StoredRoutes(int Format, List<StoredRoute> Routes, List<string> ByDistance,
    Dictionary<string, int>? TunnelMtus = null);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(StoredRoutes))]
internal sealed partial class PeerRoutesJson : JsonSerializerContext;

/// <summary>Keeps the routes to peers' nodes and their MTUs across a restart. Without it, probes find them within seconds.</summary>
internal sealed class PeerRoutesFile(string stateDirectory)
{
    public const string FileName = "peer-routes.json";
    private const int Format = 1;
    private readonly StateFile<StoredRoutes> _file =
        new(Path.Combine(stateDirectory, FileName), PeerRoutesJson.Default.StoredRoutes, IfDamaged.Ignore, IfDiskRefuses.Continue)
        { Format = (Format, stored => stored.Format) };

    public PeerRoutes Read() => _file.Read() is not { } stored
        ? PeerRoutes.Untried
        : new(stored.Routes.OfType<StoredRoute>().DistinctBy(one => (one.Peer, one.Node))
            .ToImmutableDictionary(one => (one.Peer, one.Node), one => one.Route), [.. stored.ByDistance])
        {
            TunnelMtus = (stored.TunnelMtus ?? []).Where(entry => entry.Value >= PathMtuSearch.Min).ToImmutableDictionary(),
        };

    public void Write(PeerRoutes found)
    {
        var routes = found.Chosen.Select(entry => new StoredRoute(entry.Key.Peer, entry.Key.Node, entry.Value));
        _file.Write(new(Format, [.. routes], [.. found.ByDistance], found.TunnelMtus.ToDictionary()));
    }
}
