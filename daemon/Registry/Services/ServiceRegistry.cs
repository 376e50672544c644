using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Creates, updates and removes services.</summary>
public sealed class ServiceRegistry(RegistryCore core)
{
    public async Task<Written<Service>> CreateAsync(
        ServiceCreateRequest request, string by = "local", CancellationToken cancel = default)
    {
        var (id, name) = (RegistryCore.NewId(), Names.NewService("name", request.Name));
        var written = await core.WriteAsync(
            draft => draft.Snapshot.Services.GetValueOrDefault(id) ?? Plan(draft, ServiceOptions.Set.Defaults with
            {
                Id = id,
                Name = name,
                NetworkId = Resolve.Network(draft.Snapshot, request.Network).Id,
                CreatedAtUnixMs = draft.NowUnixMs,
            }, request), cancel);
        core.Record(Kinds.Service, "create", name, by, written.Revision, Vips(written.Value));
        return written;
    }

    /// <param name="asOf">The revision after which the service must not have changed; null: any.</param>
    public async Task<Written<Service>> UpdateAsync(
        string reference, string? network, ServiceSpec spec, string by = "local", CancellationToken cancel = default, long? asOf = null)
    {
        var id = Resolve.Service(core.Current, reference, network).Id;
        var written = await core.WriteAsync(draft => Plan(draft, draft.Require(Kinds.Service, id, reference, asOf), spec), cancel);
        core.Record(Kinds.Service, "update", written.Value.Name, by, written.Revision, Vips(written.Value));
        return written;
    }

    /// <summary>Removes a service without endpoints.</summary>
    /// <param name="force">Also one with endpoints: they stay attached, as members of no service.</param>
    public async Task<Written<Service>> RemoveAsync(
        string reference, string? network, bool force = false, string by = "local", CancellationToken cancel = default, long? asOf = null)
    {
        var service = Resolve.Service(core.Current, reference, network);
        while (true)
        {
            var written = await core.WriteAsync(draft =>
                PlanServiceRemoval(draft, draft.Require(Kinds.Service, service.Id, reference, asOf), force), cancel);
            if (!written.Value.Done)
                continue;
            core.Record(Kinds.Service, "remove", service.Name, by, written.Revision);
            return new Written<Service>(written.Value.Service, written.Revision);
        }
    }

    /// <summary>Throws what <see cref="RemoveAsync"/> would, and removes nothing.</summary>
    public Service CheckRemoval(string reference, string? network, bool force) =>
        core.DryRun(draft => PlanServiceRemoval(draft, Resolve.Service(draft.Snapshot, reference, network), force).Service);

    /// <param name="start">The stored service, or a new one with default settings: creating is updating the defaults.</param>
    private static Service Plan(Draft draft, Service start, ServiceSpec spec)
    {
        var (before, network) = (draft.Snapshot.Services.GetValueOrDefault(start.Id), draft.Snapshot.Networks[start.NetworkId]);
        var after = ServiceSettings.Apply(draft.Snapshot, network, start, spec, isNew: before is null);
        CheckNames(draft.Snapshot, network, after);
        ServedNames.Check(draft, network, after, before);
        CheckPublished(draft.Snapshot, after);
        after = ExternalBackendPlans.WithBackends(draft, network, after, before, mayAddPort: spec is ServiceCreateRequest);
        after = WithVips(draft, network, after, spec);
        if (before is null)
        {
            draft.GuardAlive(Kinds.Network.Key(network.Id));
            draft.TouchNetwork(network);
        }
        draft.Put(after);
        HashSet<string> had = before is null ? [] : [.. IndexKeys(before)], has = [.. IndexKeys(after)];
        foreach (var key in had.Except(has))
            draft.Release(key);
        foreach (var key in has.Except(had))
            draft.Claim(key, after.Id);
        return after;
    }

    /// <summary>Allocates, replaces or frees the service VIPs.</summary>
    private static Service WithVips(Draft draft, Network network, Service service, ServiceSpec spec)
    {
        var key = Kinds.Service.Key(service.Id);
        var (vip4, vip6) = (Names.OptionalAddress("vip", spec.Vip, 32), Names.OptionalAddress("vip6", spec.Vip6, 128));
        if (service.EndpointMode == EndpointMode.Dnsrr)
        {
            if ((vip4 ?? vip6) is { } vip)
                throw Refuse.Invalid("vip-without-vip-mode", vip4 is null ? "vip6" : "vip", vip.ToString(),
                    "a service in endpoint mode dnsrr has no service VIP", "leave the address out, or use --endpoint-mode vip");
            draft.Free(network.Id, service.Vip4);
            draft.Free(network.Id, service.Vip6);
        }
        else
        {
            (vip4, vip6) = (service.Vip4 ?? service.Vip6) is null
                ? draft.Allocate(network, key, vip4, vip6, "vip", "vip6")
                : (draft.Move(network, key, service.Vip4, vip4, "vip"), draft.Move(network, key, service.Vip6, vip6, "vip6"));
        }
        return service with { Vip4 = vip4, Vip6 = vip6 };
    }

    private static (Service Service, bool Done) PlanServiceRemoval(Draft draft, Service service, bool force)
    {
        var id = service.Id;
        var members = draft.Snapshot.EndpointsOf(service).OrderBy(e => e.Name, StringComparer.Ordinal).ToList();
        if (members.Count > 0 && !force)
            throw Refuse.Conflict("service-in-use", "service", service.Name,
                $"the service still has endpoints: {Names.Some([.. members.Select(e => $"'{e.Name}'")])}",
                "stop or detach them first, or leave them attached without a service: " +
                    $"overlaynet service rm --force --network {draft.Snapshot.Networks[service.NetworkId].Name} {service.Name}");
        if (members.Count > 0)
        {
            foreach (var endpoint in members.Take(RegistryCore.MaxChunk))
                draft.Put(ServedServices.Keep(endpoint, served => served != id));
            return (service, false);
        }
        draft.Delete(Kinds.Service.Key(id));
        draft.GuardUnchanged(Keys.ServiceMembers(id));
        draft.Release(Keys.ServiceMembers(id));
        foreach (var key in IndexKeys(service))
            draft.Release(key);
        draft.Free(service.NetworkId, service.Vip4);
        draft.Free(service.NetworkId, service.Vip6);
        return (service, true);
    }

    private static IEnumerable<string> IndexKeys(Service service)
    {
        yield return Keys.ServiceName(service.NetworkId, service.Name);
        foreach (var alias in service.Aliases)
            yield return Keys.ServiceName(service.NetworkId, alias);
        foreach (var port in service.Ports.Where(p => p.Published != 0))
            yield return Keys.Published(port.Protocol, port.Published);
    }

    private static void CheckNames(Snapshot snapshot, Network network, Service service)
    {
        foreach (var other in snapshot.ServicesOf(network))
        {
            if (other.Id == service.Id)
                continue;
            var names = other.Aliases.Append(other.Name).ToHashSet();
            if (names.Contains(service.Name))
                throw Refuse.Conflict("name-taken", "name", service.Name,
                    $"service '{other.Name}' of network '{network.Name}' already has this name or alias", "choose another name");
            if (service.Aliases.FirstOrDefault(names.Contains) is { } alias)
                throw Refuse.Conflict("name-taken", "aliases", alias,
                    $"service '{other.Name}' of network '{network.Name}' already has this name or alias", "choose another alias");
        }
    }

    private static void CheckPublished(Snapshot snapshot, Service service)
    {
        var published = service.Ports.Where(p => p.Published != 0).ToList();
        if (published.Count == 0)
            return;
        foreach (var other in snapshot.Services.Values)
        {
            if (other.Id == service.Id)
                continue;
            foreach (var port in published)
            {
                if (other.Ports.Any(p => p.Published == port.Published && p.Protocol == port.Protocol))
                    throw Refuse.Conflict("port-taken", "ports", $"{port.Published}:{port.Target}",
                        $"port {port.Published}/{(port.Protocol == PortProtocol.Tcp ? "tcp" : "udp")} is published by service "
                        + $"'{other.Name}' of network '{snapshot.Networks.GetValueOrDefault(other.NetworkId)?.Name}'",
                        "publish another port, or remove the port from the other service first");
            }
        }
    }

    private static string Vips(Service service) => service.EndpointMode == EndpointMode.Dnsrr
        ? "dnsrr"
        : $"service VIP {string.Join(", ", new[] { service.Vip4, service.Vip6 }.Where(v => v is not null))}";
}
