using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Creates, updates and removes services.</summary>
public sealed class ServiceRegistry(RegistryCore core)
{
    public async Task<Written<Service>> CreateAsync(
        ServiceCreateRequest request, string by = "local", CancellationToken cancel = default)
    {
        var name = Names.NewService("name", request.Name);
        foreach (var alias in request.Aliases ?? [])
            Names.NewService("aliases", alias);
        var ports = PortSpecs.Parse(request.Ports, request.PublishMode);
        var template = new Service
        {
            Id = RegistryCore.NewId(),
            Name = name,
            NetworkId = "",
            EndpointMode = request.EndpointMode,
            Ports = ports,
            Aliases = Aliases(name, request.Aliases),
            Scheduler = Names.Scheduler(request.Scheduler),
            AffinitySeconds = Names.Seconds("affinitySeconds", request.AffinitySeconds),
            Balancer = request.Balancer,
            DrainSeconds = Names.Seconds("drainSeconds", request.DrainSeconds ?? 30),
            SlowStartSeconds = Names.Seconds("slowStartSeconds", request.SlowStartSeconds),
            PublishPolicy = request.PublishPolicy,
            Health = HealthSpecs.Parse(request.Health, null),
            Disconnect = Disconnection.Policy(null, request.LostAfter, request.OnReturn, request.StopOnClientAfter),
            PublishNotReady = request.PublishNotReady ?? false,
            Backends = BackendSpecs.Parse(request.Backends),
            Labels = Names.UserLabels(request.Labels),
        };
        CheckMode(template);
        HealthTargets.RequirePort(template);
        var (vip4, vip6) = (Names.OptionalAddress("vip", request.Vip, 32), Names.OptionalAddress("vip6", request.Vip6, 128));
        CheckVip(request.EndpointMode, vip4, vip6);
        var written = await core.WriteAsync(draft => PlanService(draft, template, request, vip4, vip6), cancel);
        core.Record(Kinds.Service, "create", name, by, written.Revision, Vips(written.Value));
        return written;
    }

    public async Task<Written<Service>> UpdateAsync(
        string reference, string? network, ServiceUpdateRequest request, string by = "local", CancellationToken cancel = default,
        long? asOf = null)
    {
        var id = Resolve.Service(core.Current, reference, network).Id;
        var (vip4, vip6) = (Names.OptionalAddress("vip", request.Vip, 32), Names.OptionalAddress("vip6", request.Vip6, 128));
        var written = await core.WriteAsync(draft =>
            PlanUpdate(draft, draft.Require(Kinds.Service, id, reference, asOf), request, vip4, vip6), cancel);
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

    private static Service PlanService(Draft draft, Service template, ServiceCreateRequest request, IPAddress? vip4, IPAddress? vip6)
    {
        if (draft.Snapshot.Services.TryGetValue(template.Id, out var existing))
            return existing;
        var network = Resolve.Network(draft.Snapshot, request.Network);
        template = PeeringRules.With(draft.Snapshot, network, template, request.Export, request.Import, request.Failover);
        CheckNames(draft.Snapshot, network, template);
        ServedNames.Check(draft, network, template, null);
        CheckPublished(draft.Snapshot, template);
        CheckWayIn(network, template);
        var service = ExternalBackendPlans.WithBackends(draft, network,
            template with { NetworkId = network.Id, CreatedAtUnixMs = draft.NowUnixMs }, null);
        draft.GuardAlive(Kinds.Network.Key(network.Id));
        if (service.EndpointMode == EndpointMode.Vip)
        {
            var (address4, address6) = draft.Allocate(network, Kinds.Service.Key(service.Id), vip4, vip6, "vip", "vip6");
            service = service with { Vip4 = address4, Vip6 = address6 };
        }
        else
        {
            draft.TouchNetwork(network);
        }
        draft.Put(service);
        foreach (var key in IndexKeys(service))
            draft.Claim(key, service.Id);
        return service;
    }

    private static Service PlanUpdate(Draft draft, Service before, ServiceUpdateRequest request, IPAddress? vip4,
        IPAddress? vip6)
    {
        var id = before.Id;
        var network = draft.Snapshot.Networks[before.NetworkId];
        var publishMode = request.PublishMode ?? before.Ports.FirstOrDefault()?.Mode ?? PublishMode.Ingress;
        var after = before with
        {
            Ports = request.Ports is not null ? PortSpecs.Parse(request.Ports, publishMode)
                : request.PublishMode is { } mode && before.Ports.Any(port => port.Mode != mode)
                    ? [.. before.Ports.Select(port => port with { Mode = mode })]
                : before.Ports,
            EndpointMode = request.EndpointMode ?? before.EndpointMode,
            Aliases = request.Aliases is null ? before.Aliases : Aliases(before.Name, request.Aliases),
            Scheduler = request.Scheduler is null ? before.Scheduler : Names.Scheduler(request.Scheduler),
            AffinitySeconds = Names.Seconds("affinitySeconds", request.AffinitySeconds ?? before.AffinitySeconds),
            Balancer = request.Balancer ?? before.Balancer,
            DrainSeconds = Names.Seconds("drainSeconds", request.DrainSeconds ?? before.DrainSeconds),
            SlowStartSeconds = Names.Seconds("slowStartSeconds", request.SlowStartSeconds ?? before.SlowStartSeconds),
            PublishPolicy = request.PublishPolicy ?? before.PublishPolicy,
            Health = HealthSpecs.Parse(request.Health, before.Health),
            Disconnect = Disconnection.Policy(before.Disconnect, request.LostAfter, request.OnReturn, request.StopOnClientAfter),
            PublishNotReady = request.PublishNotReady ?? before.PublishNotReady,
            Backends = ExternalBackendPlans.PlanBackends(before, request),
            Labels = request.Labels is null ? before.Labels : Names.UserLabels(request.Labels),
        };
        after = PeeringRules.With(draft.Snapshot, network, after, request.Export, request.Import, request.Failover);
        CheckMode(after);
        CheckVip(after.EndpointMode, vip4, vip6);
        HealthTargets.RequirePort(after);
        CheckNames(draft.Snapshot, network, after);
        ServedNames.Check(draft, network, after, before);
        CheckPublished(draft.Snapshot, after);
        if (request.Ports is not null)
            CheckWayIn(network, after);
        after = ExternalBackendPlans.WithBackends(draft, network, after, before);
        if (after.EndpointMode != before.EndpointMode && after.EndpointMode == EndpointMode.Vip)
        {
            var (address4, address6) = draft.Allocate(network, Kinds.Service.Key(id), vip4, vip6, "vip", "vip6");
            after = after with { Vip4 = address4, Vip6 = address6 };
        }
        else if (after.EndpointMode != before.EndpointMode)
        {
            draft.Free(network.Id, before.Vip4);
            draft.Free(network.Id, before.Vip6);
            after = after with { Vip4 = null, Vip6 = null };
        }
        else if ((vip4 ?? vip6) is not null)
        {
            after = after with
            {
                Vip4 = draft.Move(network, Kinds.Service.Key(id), before.Vip4, vip4, "vip"),
                Vip6 = draft.Move(network, Kinds.Service.Key(id), before.Vip6, vip6, "vip6"),
            };
        }
        draft.Put(after);
        var (had, has) = (IndexKeys(before).ToHashSet(), IndexKeys(after).ToHashSet());
        foreach (var key in had.Except(has))
            draft.Release(key);
        foreach (var key in has.Except(had))
            draft.Claim(key, id);
        return after;
    }

    private static void CheckVip(EndpointMode mode, IPAddress? vip4, IPAddress? vip6)
    {
        if (mode == EndpointMode.Dnsrr && (vip4 ?? vip6) is { } vip)
            throw Refuse.Invalid("vip-without-vip-mode", vip4 is null ? "vip6" : "vip", vip.ToString(),
                "a service in endpoint mode dnsrr has no service VIP", "leave the address out, or use --endpoint-mode vip");
    }

    private static (Service Service, bool Done) PlanServiceRemoval(Draft draft, Service service, bool force)
    {
        var id = service.Id;
        var members = draft.Snapshot.EndpointsOf(service).OrderBy(e => e.Name, StringComparer.Ordinal).ToList();
        if (members.Count > 0 && !force)
            throw Refuse.Conflict("service-in-use", "service", service.Name,
                $"the service still has endpoints: {Names.Some([.. members.Select(e => $"'{e.Name}'")])}",
                "detach them first ('overlaynet detach'), or use --force to leave them attached without a service");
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

    private static IReadOnlyList<string> Aliases(string name, IReadOnlyList<string>? aliases) =>
        [.. Names.Labels("aliases", aliases).Where(a => a != name)];

    private static void CheckMode(Service service)
    {
        if (service.EndpointMode == EndpointMode.Dnsrr
            && service.Ports.FirstOrDefault(p => p.Published != 0 && p.Mode == PublishMode.Ingress) is { } port)
            throw Refuse.Invalid("publish-needs-vip", "ports", $"{port.Published}:{port.Target}",
                "a service in endpoint mode dnsrr cannot publish a port on every node",
                "use --endpoint-mode vip, or --publish-mode host");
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

    private static void CheckWayIn(Network network, Service service)
    {
        if (network.Internal && service.Ports.FirstOrDefault(p => p.Published != 0) is { } port)
            throw Refuse.Invalid("publish-on-internal", "ports", $"{port.Published}:{port.Target}",
                $"network '{network.Name}' is internal, so its services cannot publish ports",
                $"leave the published port out (--port {port.Target}), or put the service on a network that is not internal");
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
