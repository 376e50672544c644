using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Look-ups that refuse what is unknown or ambiguous.</summary>
public static class Resolve
{
    public static Node Node(Snapshot snapshot, string reference) => One(snapshot, Kinds.Node, reference);

    public static Network Network(Snapshot snapshot, string reference) => One(snapshot, Kinds.Network, reference);

    public static FloatingVip Vip(Snapshot snapshot, string reference) => One(snapshot, Kinds.Vip, reference);

    public static Service Service(Snapshot snapshot, string reference, string? network = null) =>
        One(snapshot, Kinds.Service, reference, network);

    public static Endpoint Endpoint(Snapshot snapshot, string reference, string? network = null) =>
        One(snapshot, Kinds.Endpoint, reference, network);

    /// <param name="network">Name or id of the network; null: all.</param>
    /// <exception cref="RegistryException">Unknown (404) or ambiguous (409).</exception>
    public static T One<T>(Snapshot snapshot, ObjectKind<T> kind, string reference, string? network = null) where T : class =>
        snapshot.Find(kind, reference, network is null ? null : Network(snapshot, network).Id) switch
        {
            { Value: { } value } => value,
            { Ambiguous: true } several when kind.NetworkOf is { } networkOf => throw Refuse.Ambiguous(
                kind, reference, several.Candidates.Select(one => $"{kind.IdOf(one)} on {NetworkName(snapshot, networkOf(one))}"),
                "select the network with --network, or give the id"),
            { Ambiguous: true } several => throw Refuse.Ambiguous(
                kind, reference, several.Candidates.Select(kind.IdOf), "give more characters of the id"),
            _ => throw Refuse.NotFound(kind, reference),
        };

    /// <summary>A container, or an external backend by its place, name or id.</summary>
    /// <inheritdoc cref="Endpoint"/>
    public static Endpoint Server(Snapshot snapshot, string reference, string? network = null) =>
        External(snapshot, reference, network) ?? Endpoint(snapshot, reference, network);

    /// <returns>One of its servers; null: there is no such external backend, or its name has no address yet.</returns>
    /// <exception cref="RegistryException">Several services have it (409).</exception>
    internal static Endpoint? External(Snapshot snapshot, string reference, string? network)
    {
        // Their names have what no container's has.
        if (!reference.Contains('.', StringComparison.Ordinal) && !reference.Contains(':', StringComparison.Ordinal))
            return null;
        var on = network is null ? null : Network(snapshot, network).Id;
        var found = snapshot.Externals.Where(server => (on is null || server.Endpoint.NetworkId == on)
            && (server.Id == reference || server.Name == reference || server.Id.EndsWith("@" + reference, StringComparison.Ordinal)
                || snapshot.Services[server.ServiceId!].Backends.Any(
                    backend => backend.Place() == reference && backend.Servers.Any(
                        one => ExternalServers.IdOf(snapshot.Services[server.ServiceId!], backend, one) == server.Id)))).ToList();
        return found.DistinctBy(server => server.ServiceId).Count() > 1
            ? throw Refuse.Ambiguous(Kinds.Endpoint, reference,
                found.Select(server => $"{server.Id} of service {snapshot.Services[server.ServiceId!].Name}"), "give the id")
            : found.FirstOrDefault()?.Endpoint;
    }

    private static string NetworkName(Snapshot snapshot, string id) => snapshot.Networks.GetValueOrDefault(id)?.Name ?? id;
}
