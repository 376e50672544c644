using System.Net.Sockets;

namespace OverlayNet.Contracts;

/// <summary>The backends that the addresses of a service's <see cref="ExternalBackend"/> entries stand for.</summary>
public static class ExternalServers
{
    // In no id that a person may choose.
    private const char Separator = '@';

    /// <summary>One for each address; two backends that stand for the same are one.</summary>
    public static IReadOnlyList<Backend> Of(Service service) =>
        service.Backends.Count == 0
            ? []
            : [.. service.Backends.SelectMany(backend => backend.Servers.Select(
                    server => new Backend(Of(service, backend, server)) { Checks = backend.Checks ?? [] }))
                .DistinctBy(server => server.Id)];

    /// <summary>The service of a server's id; null: it is no external one's.</summary>
    public static string? ServiceOf(string serverId) =>
        serverId.IndexOf(Separator, StringComparison.Ordinal) is > 0 and var end ? serverId[..end] : null;

    public static string IdOf(Service service, ExternalBackend backend, ExternalServer server) =>
        $"{service.Id}{Separator}{ExternalBackend.PlaceOf(server.Address.ToString(), backend.Port)}";

    private static Endpoint Of(Service service, ExternalBackend backend, ExternalServer server)
    {
        var place = ExternalBackend.PlaceOf(server.Address.ToString(), backend.Port);
        var drains = backend.DrainingSinceUnixMs != 0;
        return new Endpoint
        {
            Id = IdOf(service, backend, server),
            Name = backend.Place() == place ? place : $"{place} ({backend.Host})",
            Kind = EndpointKind.External,
            NodeId = "",
            NetworkId = service.NetworkId,
            ServiceId = service.Id,
            Address4 = server.Address.AddressFamily == AddressFamily.InterNetwork ? server.Address : null,
            Address6 = server.Address.AddressFamily == AddressFamily.InterNetworkV6 ? server.Address : null,
            Port = backend.Port,
            Mac = "",
            State = drains ? EndpointState.Draining : server.State,
            StateSinceUnixMs = drains ? backend.DrainingSinceUnixMs : server.StateSinceUnixMs,
            RampEighths = drains ? 0 : server.RampEighths,
            Weight = backend.Weight,
            Labels = backend.Labels ?? NoLabels.Instance,
            Health = backend.Checks?[0].Check,
        };
    }
}
