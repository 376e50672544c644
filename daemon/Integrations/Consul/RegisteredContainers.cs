using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>Finds the container and the service that a registration stands for. Pure.</summary>
internal static class RegisteredContainers
{
    /// <returns>Null: it is a host service, or its container is gone.</returns>
    public static Endpoint? EndpointOf(Snapshot snapshot, Registration one) =>
        snapshot.Endpoints.GetValueOrDefault(one.EndpointId ?? "") is { } endpoint && endpoint.NodeId == one.NodeId
        && (endpoint.Address4?.ToString() == one.Address || endpoint.Address6?.ToString() == one.Address) ? endpoint : null;

    public static bool IsDetached(Snapshot snapshot, Registration one) => one.EndpointId is not null && EndpointOf(snapshot, one) is null;

    public static Service? Namesake(Snapshot snapshot, Registration one, Endpoint container) =>
        snapshot.Find(Kinds.Service, one.Name, container.NetworkId).Candidates
            .FirstOrDefault(service => service.Name.Equals(one.Name, StringComparison.OrdinalIgnoreCase));

    /// <summary>The service whose VIP may lead to the instance: it has the same name, and forwards to the instance's port.</summary>
    public static Service? ServiceOf(Snapshot snapshot, Registration one) =>
        EndpointOf(snapshot, one) is { } container && Namesake(snapshot, one, container) is { Peering: not { Imported: true } } service
        // An imported service stands for one set of tags, such as a primary's.
        && (!service.Labels.ContainsKey(ConsulLabels.Service)
            || one.Tags.ToHashSet().SetEquals(ConsulLabels.ReadTags(service.Labels.GetValueOrDefault(ConsulLabels.Tags))))
        && (!service.Labels.TryGetValue(ConsulLabels.Created, out var roles) || roles == ConsulLabels.RolesOf(one.Tags))
        && (one.Port == 0 || service.Ports.Count == 0
            || service.Ports.Any(port => port.Target <= one.Port && one.Port < port.Target + port.Count)) ? service : null;

    /// <returns>Null: the container is not a backend of that service.</returns>
    public static Backend? BackendOf(Snapshot snapshot, Registration one) => ServiceOf(snapshot, one) is { } service
        ? snapshot.BackendsOf(snapshot.Endpoints[one.EndpointId!]).FirstOrDefault(backend => backend.ServiceId == service.Id)
        : null;
}
