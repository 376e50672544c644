using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Plans the return of the services that running containers need. A worker may be the source, so nothing is taken
/// that grants access: no published port, export, external backend or program.
/// </summary>
internal static class ReportedObjects
{
    public static string OtherName(string name) => $"{name[..Math.Min(name.Length, 56)]}-{Keys.NewId()[..6]}";

    public static RestoreConflict SameName(string name, Endpoint renamed) => RestoreConflicts.Of(name,
        $"two running containers were named '{name}'; the one at {EndpointPlans.Addresses(renamed)} is now '{renamed.Name}'",
        "stop the container that is no longer needed");

    /// <summary>A service that gets the containers of its successor of the same name loses the exports that those never had.</summary>
    /// <returns>Null: it has none.</returns>
    public static RestoreConflict? PlanWithdrawal(Draft draft, Service stored, Service reported)
    {
        if (ExportPlans.ClosedBySuccessor(stored, reported) is not [_, ..] peers)
            return null;
        ExportPlans.Withdraw(draft, stored, peers);
        return RestoreConflicts.Of(stored.Name,
            $"service '{stored.Name}' got the containers of a newer service that was not exported to {string.Join(", ", peers)}, " +
                "so that export was withdrawn",
            "if the peer should reach these containers, export the service again with 'overlaynet service export'");
    }

    /// <summary>Gives a service the VIPs of its successor of the same name, which clients are connected to.</summary>
    /// <returns>Whether it did.</returns>
    public static bool TakeVips(Draft draft, Network network, Service stored, Service reported)
    {
        if (stored.CreatedAtUnixMs >= reported.CreatedAtUnixMs || (stored.Vip4, stored.Vip6).Equals((reported.Vip4, reported.Vip6))
            || stored.EndpointMode != EndpointMode.Vip || reported.EndpointMode != EndpointMode.Vip)
            return false;
        CheckAddresses(network, reported.Vip4, reported.Vip6);
        if (draft.Reclaim(network, Kinds.Service.Key(stored.Id), reported.Vip4, reported.Vip6) is not null)
            return false;
        foreach (var old in new[] { stored.Vip4, stored.Vip6 }.Except([reported.Vip4, reported.Vip6]))
            draft.Free(network.Id, old);
        draft.Put(stored with { Vip4 = reported.Vip4, Vip6 = reported.Vip6, CreatedAtUnixMs = reported.CreatedAtUnixMs });
        return true;
    }

    public static RestoreConflict? PlanService(Draft draft, Network network, Service reported)
    {
        var start = ServiceOptions.Set.Defaults with
        {
            Id = Names.Id("id", reported.Id),
            Name = Names.Served("name", reported.Name),
            NetworkId = network.Id,
            CreatedAtUnixMs = reported.CreatedAtUnixMs,
            EndpointMode = reported.EndpointMode,
            AllAddresses = reported.AllAddresses,
            AllPorts = reported.AllPorts,
            AffinitySeconds = reported.AffinitySeconds,
            Balancer = reported.Balancer,
            DrainSeconds = reported.DrainSeconds,
            SlowStartSeconds = reported.SlowStartSeconds,
            PreferLocal = reported.PreferLocal,
            KeepClientAddress = reported.KeepClientAddress,
            Unlisted = reported.Unlisted,
            Replicas = reported.Replicas,
            Nodes = reported.Nodes,
            ServeStarting = reported.ServeStarting,
            PublishNotReady = reported.PublishNotReady,
            PublishPolicy = reported.PublishPolicy,
            AllowFrom = reported.AllowFrom,
            Disconnect = reported.Disconnect,
            Health = reported.Health is { Kind: CheckKind.Exec } ? null : reported.Health,
            Labels = Names.UserLabels(reported.Labels),
        };
        var service = ServiceSettings.Apply(draft.Snapshot, network, start, new ServiceUpdateRequest
        {
            Ports = [.. reported.Ports.DistinctBy(port => (port.Protocol, port.Target))
                .Select(port => (port with { Published = 0 }).Spec())],
            Aliases = [.. reported.Aliases.Where(alias => ServedNames.OwnerOf(draft.Snapshot, network, alias) is null)],
            Scheduler = reported.Scheduler,
            CatalogName = reported.CatalogName,
        }, isNew: false);
        if (service.EndpointMode == EndpointMode.Vip)
        {
            CheckAddresses(network, reported.Vip4, reported.Vip6);
            service = draft.Reclaim(network, Kinds.Service.Key(service.Id), reported.Vip4, reported.Vip6) is null
                ? service with { Vip4 = reported.Vip4, Vip6 = reported.Vip6 }
                : WithNewVips(draft, network, service);
        }
        draft.GuardAlive(Kinds.Network.Key(network.Id));
        draft.TouchNetwork(network);
        draft.Put(service);
        foreach (var key in ServiceRegistry.IndexKeys(service))
            draft.Claim(key, service.Id);
        if (LostSettings(reported, service).ToList() is not [_, ..] lost)
            return null;
        var holder = draft.Snapshot.Services.Values.FirstOrDefault(other => other.Ports.Any(port => reported.Ports.Any(port.Overlaps)));
        return RestoreConflicts.Of(service.Name,
            $"service '{service.Name}' was kept for its running containers, but without {string.Join(", ", lost)}",
            (holder is null ? "" : $"service '{holder.Name}' of network '{draft.Snapshot.Networks[holder.NetworkId].Name}' has the " +
                "port, so remove that service and its floating VIPs first; ") +
                "set these again with 'overlaynet service update' or 'overlaynet apply'");
    }

    /// <summary>Frees a service's VIPs for a running container: clients find a service by name, but a container cannot move.</summary>
    public static RestoreConflict MoveService(Draft draft, Network network, Service service)
    {
        var moved = WithNewVips(draft, network, service);
        draft.Free(network.Id, service.Vip4);
        draft.Free(network.Id, service.Vip6);
        draft.Put(moved);
        return RestoreConflicts.Of(service.Name,
            $"service '{service.Name}' has a new service VIP, because a container or a newer service has its old one",
            "update clients that use the address instead of the name; 'overlaynet service ls' shows the new one");
    }

    public static void CheckAddresses(Network network, IPAddress? address4, IPAddress? address6)
    {
        foreach (var (subnet, address) in new[] { (network.Subnet4, address4), (network.Subnet6, address6) })
        {
            if (address is null ? subnet is not null : subnet?.Contains(address) != true)
                throw Refuse.Invalid("invalid-address", "ip", address?.ToString(),
                    $"expected one address in each subnet of '{network.Name}'", "attach the container again");
        }
    }

    private static Service WithNewVips(Draft draft, Network network, Service service)
    {
        var (vip4, vip6) = draft.Allocate(network, Kinds.Service.Key(service.Id), null, null, "vip", "vip6");
        return service with { Vip4 = vip4, Vip6 = vip6 };
    }

    private static IEnumerable<string> LostSettings(Service reported, Service kept)
    {
        foreach (var port in reported.Ports.Where(port => port.Published != 0))
            yield return $"the published port {port.Spec()}";
        if (!Equals(reported.Vip4 ?? reported.Vip6, kept.Vip4 ?? kept.Vip6))
            yield return $"its service VIP {reported.Vip4 ?? reported.Vip6}";
        if (reported.Health is not null && kept.Health is null)
            yield return "its exec check";
        if (reported.Backends.Count > 0)
            yield return "its external backends";
        if (reported.Peering is not null)
            yield return "its exports and failover";
    }
}
