using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Plans the return of the networks and services that running containers need. A worker may be the source, so nothing is taken
/// that grants access: no published port, export, external backend or program.
/// </summary>
internal static class ReportedObjects
{
    public static RestoreConflict Conflict(string name, string message, string remedy, string? networkId = null) =>
        new() { Object = name, Message = message, Remedy = remedy, NetworkId = networkId };

    public static string OtherName(string name) => $"{name[..Math.Min(name.Length, 56)]}-{RegistryCore.NewId()[..6]}";

    public static RestoreConflict SameName(string name, Endpoint renamed) => Conflict(name,
        $"two running containers were named '{name}'; the one at {EndpointPlans.Addresses(renamed)} is now '{renamed.Name}'",
        "stop the container that is no longer needed");

    /// <summary>Only an operator turns encryption off, never a restore or rollback.</summary>
    public static RestoreConflict? PlanEncryption(Draft draft, Network reported)
    {
        if (reported.Encrypted && draft.Snapshot.Networks.GetValueOrDefault(reported.Id) is { Encrypted: false } stored)
            draft.Put(stored with { Encrypted = true });
        return null;
    }

    /// <summary>A service that gets the containers of its successor of the same name loses the exports that those never had.</summary>
    /// <returns>Null: it has none.</returns>
    public static RestoreConflict? PlanWithdrawal(Draft draft, Service stored, Service reported)
    {
        if (stored.CreatedAtUnixMs >= reported.CreatedAtUnixMs
            || stored.Peering?.ExportedTo.Where(peer => !PeeringRules.Exports(reported, peer)).ToList() is not [_, ..] peers)
            return null;
        ExportPlans.Withdraw(draft, stored, peers);
        return Conflict(stored.Name,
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

    /// <summary>Of two networks with one name, the newer keeps it. Overlapping subnets stay, isolated from each other.</summary>
    public static RestoreConflict? PlanNetwork(Draft draft, Network network)
    {
        Validate(draft.Snapshot, network);
        var (name, others) = (network.Name, draft.Snapshot.Networks.Values);
        var namesake = others.FirstOrDefault(other => other.Name == name);
        if (namesake?.CreatedAtUnixMs < network.CreatedAtUnixMs)
        {
            namesake = namesake with { Name = OtherName(name) };
            draft.Put(namesake);
            draft.Release(Keys.NetworkName(name));
            draft.Claim(Keys.NetworkName(namesake.Name), namesake.Id);
            return Renamed(namesake);
        }
        var rivals = others.Where(other => !network.AllowOverlap && !other.AllowOverlap && SubnetAllocation.Subnets(other)
            .Any(theirs => SubnetAllocation.Subnets(network).Any(ours => Prefixes.Overlap(ours, theirs)))).ToList();
        foreach (var rival in rivals)
            draft.Put(rival with { Superseded = true });
        var overlapping = rivals.FirstOrDefault();
        network = network with
        {
            Name = namesake is null ? name : OtherName(name),
            Vni = NetworkRegistry.ChooseVni(draft, others.Any(other => other.Vni == network.Vni) ? null : network.Vni),
            AllowOverlap = network.AllowOverlap || overlapping is not null,
        };
        draft.Put(network);
        draft.Claim(Keys.NetworkName(network.Name), network.Id);
        draft.Claim(Keys.Vni(network.Vni), network.Id);
        draft.GuardUnchanged(Keys.Subnets);
        draft.Mark(Keys.Subnets, network.Id);
        return namesake is not null ? Renamed(network) : overlapping is null ? null : Conflict(name,
            $"network '{name}' was kept for its running containers, and overlaps network '{overlapping.Name}'; " +
                "hosts reach only the former",
            "remove the network that is no longer needed with 'overlaynet network rm'", overlapping.Id);

        RestoreConflict Renamed(Network older) => Conflict(name, $"two networks were named '{name}'; the older one is now '{older.Name}'",
            $"if it is no longer needed, remove it with 'overlaynet network rm {older.Name}'", older.Id);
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
        return LostSettings(reported, service).ToList() is [_, ..] lost
            ? Conflict(service.Name, $"service '{service.Name}' was kept for its running containers, but without {string.Join(", ", lost)}",
                "set these again with 'overlaynet service update' or 'overlaynet apply'")
            : null;
    }

    /// <summary>Frees a service's VIPs for a running container: clients find a service by name, but a container cannot move.</summary>
    public static RestoreConflict MoveService(Draft draft, Network network, Service service)
    {
        var moved = WithNewVips(draft, network, service);
        draft.Free(network.Id, service.Vip4);
        draft.Free(network.Id, service.Vip6);
        draft.Put(moved);
        return Conflict(service.Name,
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

    private static void Validate(Snapshot registry, Network network)
    {
        Names.Id("id", network.Id);
        NetworkSettings.Parse(new NetworkCreateRequest
        {
            Name = network.Name,
            Subnet = network.Subnet4?.ToString(),
            Subnet6 = network.Subnet6?.ToString(),
            IpRange = network.IpRange4?.ToString(),
            Gateway = network.Gateway4?.ToString(),
            Gateway6 = network.Gateway6?.ToString(),
            Vni = network.Vni,
            Mtu = network.Mtu,
        });
        CheckAddresses(network, network.Gateway4, network.Gateway6);
        foreach (var subnet in SubnetAllocation.Subnets(network))
            SubnetAllocation.CheckOverlap(registry, subnet, allowOverlap: true);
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
