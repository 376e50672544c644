using System.Runtime.CompilerServices;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>A name in the catalog that leads to services which have nothing to do with each other.</summary>
internal sealed record SharedName(string Name, string Message, string Remedy);

/// <summary>Which services the Consul catalog lists under a name, and whether anything reads it. Pure.</summary>
internal static class CatalogRules
{
    private const string ByRequest = "";

    // By tables that snapshots share until one of their objects changes.
    private static readonly ConditionalWeakTable<object, ILookup<string, Service>> ListedByServices = [];
    private static readonly ConditionalWeakTable<object, StrongBox<bool>> HasListenerByNodes = [];

    /// <summary>Whether a client can read the catalog on some node.</summary>
    public static bool IsRead(Snapshot snapshot) => snapshot.ValidCatalogTokens.Any() || HasListenerByNodes.GetValue(snapshot.Nodes,
        _ => new(snapshot.Nodes.Values.Any(node => node.Features.Contains(Catalog.ListenerFeature)))).Value;

    /// <summary>The listed services by their names in the catalog, in which letter case does not matter.</summary>
    public static ILookup<string, Service> Listed(Snapshot snapshot) => ListedByServices.GetValue(snapshot.Services,
        _ => snapshot.Services.Values.Where(service => !service.Unlisted).ToLookup(Catalog.NameOf, StringComparer.OrdinalIgnoreCase));

    /// <summary>None while nothing reads the catalog.</summary>
    public static IEnumerable<SharedName> SharedNames(Snapshot snapshot) => !IsRead(snapshot) ? []
        : Listed(snapshot).Select(same => Shared(snapshot, same.Key, [.. same])).OfType<SharedName>()
            .OrderBy(shared => shared.Name, StringComparer.Ordinal);

    /// <summary>What to tell the operator who has changed the registry from one to the other.</summary>
    public static IEnumerable<string> NewlyShared(Snapshot before, Snapshot after) =>
        SharedNames(after).ExceptBy(SharedNames(before).Select(shared => shared.Message), shared => shared.Message)
            .Select(shared => $"{shared.Message}; {shared.Remedy}");

    private static SharedName? Shared(Snapshot snapshot, string name, List<Service> services)
    {
        var isRegistered = snapshot.RegistrationsNamed(name).Select(one => snapshot.Endpoints.GetValueOrDefault(one.EndpointId ?? ""))
            .Any(container => !services.Exists(service => service.NetworkId == container?.NetworkId));
        if (services.Count == 1 && !isRegistered)
            return null;
        var byOwner = services.ToLookup(service => OwnerOf(snapshot, service));
        if (byOwner.Count + (isRegistered && !byOwner.Contains(ByRequest) ? 1 : 0) == 1)
            return null;
        string NetworkOf(Service service) => snapshot.Networks[service.NetworkId].Name;
        var newest = services.Except(byOwner[ByRequest]).MaxBy(service => service.CreatedAtUnixMs)!;
        var users = services.Select(service => $"service {service.Name} on {NetworkOf(service)}").Order(StringComparer.Ordinal);
        return new(newest.Name,
            $"the Consul catalog lists unrelated servers as {newest.Name}: " +
                Names.Some([.. users, .. isRegistered ? ["registered instances"] : Array.Empty<string>()]),
            $"run 'overlaynet service update --unlisted --network {NetworkOf(newest)} {newest.Name}', or give that service another " +
                $"--catalog-name; if they belong together, give each service --catalog-name {newest.Name}");
    }

    /// <summary>Services belong together if they were asked to have the name, come from one file, or have the same containers.</summary>
    private static string OwnerOf(Snapshot snapshot, Service service) =>
        Catalog.GivenNameOf(service) is not null || service.Labels.ContainsKey(ConsulLabels.Created) ? ByRequest
        : service.Labels.GetValueOrDefault(ApplyRequest.SetLabel)
            ?? snapshot.EndpointsOf(service).Select(endpoint => endpoint.ContainerKey()).Min(StringComparer.Ordinal) ?? service.Id;
}
