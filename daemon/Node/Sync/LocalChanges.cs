using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Sync;

/// <summary>Changes of this node's endpoints that are in effect here although the registry's snapshot may not have them. Pure.</summary>
/// <param name="Removed">Ids.</param>
public sealed record LocalChanges(IReadOnlyList<Endpoint> Created, IReadOnlyList<Endpoint> Updated, IReadOnlyList<string> Removed)
{
    public static LocalChanges None { get; } = new([], [], []);

    /// <summary>By the id of a created endpoint, the committed endpoints that had one of its addresses.</summary>
    public ILookup<string, Endpoint> Predecessors { get; init; } = Array.Empty<Endpoint>().ToLookup(endpoint => endpoint.Id);

    /// <summary>Removed, but the registry may still have them. A later endpoint with the same id is not affected.</summary>
    public IReadOnlyList<Endpoint> Outdated { get; init; } = [];

    public Snapshot ApplyTo(Snapshot registry)
    {
        var puts = Updated.Where(endpoint => registry.Endpoints.ContainsKey(endpoint.Id)).ToList();
        var hidden = Removed.Where(registry.Endpoints.ContainsKey).ToHashSet();
        hidden.UnionWith(Outdated.Where(old => IsIn(registry, old)).Select(old => old.Id));
        foreach (var created in Created.GroupBy(endpoint => (endpoint.NodeId, endpoint.NetworkId)))
        {
            if (!registry.Nodes.TryGetValue(created.Key.NodeId, out var node)
                || !registry.Networks.TryGetValue(created.Key.NetworkId, out var network))
                continue;
            puts.AddRange(created);
            if (registry.NodeEndpoint(node.Id, network.Id) is null && Reserves.NodeEndpoint(registry, node, network) is { } own)
                puts.Add(own);
            // An address is reused only after its endpoint has ended, but a restart of the daemon may have forgotten that removal.
            var (ids, addresses) = (created.Select(one => one.Id).ToHashSet(), created.SelectMany(Reserves.AddressesOf).ToHashSet());
            hidden.UnionWith(registry.EndpointsOf(node)
                .Where(other => other.NetworkId == network.Id && !ids.Contains(other.Id)
                    && Reserves.AddressesOf(other).Any(addresses.Contains))
                .Select(other => other.Id));
        }
        return registry.With([.. puts.Where(endpoint => !hidden.Contains(endpoint.Id)).Select(WithoutRemovedServices)], hidden);

        Endpoint WithoutRemovedServices(Endpoint endpoint) =>
            endpoint.Served().All(registry.Services.ContainsKey) ? endpoint : ServedServices.Keep(endpoint, registry.Services.ContainsKey);
    }

    /// <summary>A runtime's next endpoint for the container may have the same id.</summary>
    public static bool IsIn(Snapshot registry, Endpoint endpoint) =>
        registry.Endpoints.GetValueOrDefault(endpoint.Id)?.CreatedAtUnixMs == endpoint.CreatedAtUnixMs;
}
