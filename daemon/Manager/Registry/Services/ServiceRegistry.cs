using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Creates, updates and removes services.</summary>
public sealed class ServiceRegistry(RegistryCore core)
{
    public async Task<Written<Service>> CreateAsync(
        ServiceCreateRequest request, string by = "local", CancellationToken cancel = default)
    {
        var (id, name) = (Keys.NewId(), Names.NewService("name", request.Name));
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

    /// <summary>Updates services in one transaction, so that they can exchange published ports.</summary>
    /// <returns>The revision of the change.</returns>
    public async Task<long> UpdateTogetherAsync(
        IReadOnlyList<(string Id, ServiceSpec Spec)> updates, string by, CancellationToken cancel, long? asOf)
    {
        var written = await core.WriteAsync(
            draft => Plan(draft, [.. updates.Select(one => (draft.Require(Kinds.Service, one.Id, one.Id, asOf), one.Spec))]), cancel);
        foreach (var service in written.Value)
            core.Record(Kinds.Service, "update", service.Name, by, written.Revision, Vips(service));
        return written.Revision;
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

    private static Service Plan(Draft draft, Service start, ServiceSpec spec) => Plan(draft, [(start, spec)])[0];

    private static List<Service> Plan(Draft draft, List<(Service Start, ServiceSpec Spec)> changes)
    {
        var after = changes.ConvertAll(change => PlanOne(draft, change.Start, change.Spec));
        var before = after.Select(service => draft.Snapshot.Services.GetValueOrDefault(service.Id)).OfType<Service>().ToList();
        var changed = after.FindAll(one => draft.Snapshot.Services.GetValueOrDefault(one.Id)?.Ports.SequenceEqual(one.Ports) != true);
        if (changed.FindLast(service => service.Ports.Any(port => port.Published != 0)) is { } publishing)
        {
            PublishingChecks.Check(draft.Snapshot, changed);
            draft.GuardUnchanged(Keys.AllPublished);
            draft.Mark(Keys.AllPublished, publishing.Id);
        }
        var had = Owners(before);
        foreach (var (key, owner) in Owners(after))
        {
            if (!had.Remove(key, out var earlier))
                draft.Claim(key, owner);
            else if (earlier != owner)
                draft.Mark(key, owner);
        }
        foreach (var key in had.Keys)
            draft.Release(key);
        return after;

        static Dictionary<string, string> Owners(List<Service> services) =>
            services.SelectMany(IndexKeys, (service, key) => (key, service.Id)).DistinctBy(entry => entry.key).ToDictionary();
    }

    /// <param name="start">The stored service, or a new one with default settings: creating is updating the defaults.</param>
    private static Service PlanOne(Draft draft, Service start, ServiceSpec spec)
    {
        var (before, network) = (draft.Snapshot.Services.GetValueOrDefault(start.Id), draft.Snapshot.Networks[start.NetworkId]);
        var after = ServiceSettings.Apply(draft.Snapshot, network, start, spec, isNew: before is null);
        CheckNames(draft.Snapshot, network, after);
        ServedNames.Check(draft, network, after, before);
        after = ExternalBackendPlans.WithBackends(draft, network, after, before, mayAddPort: spec is ServiceCreateRequest);
        after = WithVips(draft, network, after, spec) with { FormerlyPublished = null };
        // Without a backend there is no connection to keep.
        if (before?.PublishedReach() is { } reach && after.PublishedReach() is var now && now != reach && now != PublishMode.Ingress
            && draft.Snapshot.BackendsOf(before).All.Any())
            after = after with { FormerlyPublished = reach };
        if (before is null)
        {
            draft.GuardAlive(Kinds.Network.Key(network.Id));
            draft.TouchNetwork(network);
        }
        ExportPlans.Put(draft, after);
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
            foreach (var endpoint in members.Take(Draft.MaxChunk))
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

    internal static IEnumerable<string> IndexKeys(Service service)
    {
        yield return Keys.ServiceName(service.NetworkId, service.Name);
        foreach (var alias in service.Aliases)
            yield return Keys.ServiceName(service.NetworkId, alias);
        foreach (var port in service.Ports.Where(p => p is { Published: not 0, Further: 0, On: null }))
            yield return Keys.Published(port.Protocol, port.Published);
    }

    private static void CheckNames(Snapshot snapshot, Network network, Service service)
    {
        foreach (var name in service.Aliases.Prepend(service.Name))
        {
            if (snapshot.ServicesCalled(network, name).FirstOrDefault(other => other.Id != service.Id) is { } other)
                throw Refuse.Conflict("name-taken", name == service.Name ? "name" : "aliases", name,
                    $"service '{other.Name}' of network '{network.Name}' already has this name or alias",
                    name == service.Name ? "choose another name" : "choose another alias").HeldBy(Kinds.Service.Key(other.Id));
        }
    }

    private static string Vips(Service service) => service.EndpointMode == EndpointMode.Dnsrr
        ? "dnsrr"
        : $"service VIP {string.Join(", ", new[] { service.Vip4, service.Vip6 }.Where(v => v is not null))}";
}
