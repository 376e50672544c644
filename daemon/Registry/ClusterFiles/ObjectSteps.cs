using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>One object that is to be as a request says, or to go.</summary>
/// <param name="Object">Its place in the request; null: it is to go.</param>
/// <param name="Find">The object as a registry has it, and its key; null: it has none.</param>
/// <param name="Change">Makes, changes or removes it; a revision as of which it must still be as it was. Gives the revision of the
/// change.</param>
internal sealed record ObjectStep(
    string Kind, string Name, string? Network, int? Object,
    Func<Snapshot, (string Key, WantedObject Object)?> Find, Func<ClusterRegistry, long?, CancellationToken, Task<long>> Change)
{
    /// <summary>VIPs that move together change together.</summary>
    public string? Group { get; init; }

    /// <summary>For a service: its id and its update, if a registry has it.</summary>
    public Func<Snapshot, (string Id, ServiceSpec Spec)?>? Update { get; init; }
}

/// <summary>The steps of a request, in the order in which nothing is used before it is there or gone while it is in use.</summary>
/// <param name="checkPorts">Refuses ports that something else on the host holds; beside them, those that the service has.</param>
internal sealed class ObjectSteps(ApplyRequest request, string by,
    Action<IReadOnlyList<ServicePort>, IReadOnlyList<ServicePort>> checkPorts)
{
    public List<ObjectStep> Make() =>
    [
        .. request.Objects.Select((item, place) => item.Network is { } network ? Make(network, place) : null).OfType<ObjectStep>(),
        .. request.Objects.Select((item, place) => item.Service is { } service ? Make(service, place) : null).OfType<ObjectStep>(),
        .. request.Objects.Select((item, place) => item.Vip is { } vip ? Make(vip, place) : null).OfType<ObjectStep>(),
    ];

    /// <summary>What earlier requests of the same set made and this one does not name, last made first.</summary>
    public List<ObjectStep> Remove(Snapshot snapshot)
    {
        if (request.Set is not { } set)
            return [];
        bool IsOurs(IReadOnlyDictionary<string, string> labels) => labels.GetValueOrDefault(ApplyRequest.SetLabel) == set;
        string NetworkOf(Service service) => snapshot.Networks[service.NetworkId].Name;
        var networks = request.Objects.Select(item => item.Network?.Name).ToHashSet();
        var services = request.Objects.Select(item => (item.Service?.Network, item.Service?.Name)).ToHashSet();
        var vips = request.Objects.Select(item => item.Vip?.Name).ToHashSet();
        return
        [
            .. snapshot.Vips.Values.Where(vip => IsOurs(vip.Labels) && !vips.Contains(vip.Name)).OrderBy(vip => vip.Name,
                StringComparer.Ordinal)
                .Select(vip => new ObjectStep(Kinds.Vip, vip.Name, null, null, now => FindVip(now, vip.Name),
                    async (registry, asOf, cancel) => (await registry.Vips.RemoveAsync(vip.Id, by, cancel, asOf)).Revision) {
                        Group = vip.SyncGroup }),
            .. snapshot.Services.Values.Where(service => IsOurs(service.Labels) && !services.Contains((NetworkOf(service), service.Name)))
                .OrderBy(service => service.Name, StringComparer.Ordinal)
                .Select(service => new ObjectStep(Kinds.Service, service.Name, NetworkOf(service), null,
                    now => FindService(now, NetworkOf(service), service.Name),
                    async (registry, asOf, cancel) =>
                        (await registry.Services.RemoveAsync(service.Id, null, false, by, cancel, asOf)).Revision)),
            .. snapshot.Networks.Values.Where(network => IsOurs(network.Labels) && !networks.Contains(network.Name))
                .OrderBy(network => network.Name, StringComparer.Ordinal)
                .Select(network => new ObjectStep(Kinds.Network, network.Name, null, null, now => FindNetwork(now, network.Name),
                    async (registry, asOf, cancel) => (await registry.Networks.RemoveAsync(network.Id, by, cancel, asOf)).Revision)),
        ];
    }

    private ObjectStep Make(NetworkCreateRequest wanted, int place) =>
        new(Kinds.Network, wanted.Name, null, place, snapshot => FindNetwork(snapshot, wanted.Name), async (registry, asOf, cancel) =>
        {
            if (Network(registry.Current, wanted.Name) is not { } network)
                return (await registry.Networks.CreateAsync(wanted with { Labels = WantedObjects.WithSet(wanted.Labels, request.Set) }, by,
                    cancel)).Revision;
            CheckSet(Kinds.Network, network.Name, network.Labels);
            Unchangeable.Check(network, wanted);
            // A file that was written before the network was encrypted must not end that by the way.
            if (network.Encrypted && wanted.Encrypted is not true)
                throw Refuse.Conflict("encrypted-differs", "encrypted", "false",
                    "the network is encrypted, and applying a file cannot turn encryption off",
                    $"write 'encrypted: true', or run 'overlaynet network update --encrypted=false {network.Name}'");
            var update = WantedObjects.WithDefaults(NetworkOptions.Set,
                wanted with { Labels = WantedObjects.WithSet(wanted.Labels, null) });
            return (await registry.Networks.UpdateAsync(network.Id, update, by, cancel, asOf)).Revision;
        });

    private ObjectStep Make(ServiceCreateRequest wanted, int place) => new(Kinds.Service, wanted.Name, wanted.Network, place,
        snapshot => FindService(snapshot, wanted.Network, wanted.Name), async (registry, asOf, cancel) =>
        {
            var network = Resolve.Network(registry.Current, wanted.Network);
            var service = registry.Current.ServicesOf(network).FirstOrDefault(service => service.Name == wanted.Name);
            checkPorts(PortSpecs.Parse(wanted.Ports, wanted.PublishMode ?? default), service?.Ports ?? []);
            if (service is null)
                return (await registry.Services.CreateAsync(wanted with { Labels = WantedObjects.WithSet(wanted.Labels, request.Set) }, by,
                    cancel)).Revision;
            CheckSet(Kinds.Service, service.Name, service.Labels);
            // Settings alone would change the check that the service has: the request would mean something else each time.
            HealthSpecs.Parse(wanted.Health, null);
            return (await registry.Services.UpdateAsync(service.Id, null, AsUpdate(wanted), by, cancel, asOf)).Revision;
        })
    {
        Update = snapshot => Network(snapshot, wanted.Network) is { } network
            && snapshot.ServicesOf(network).FirstOrDefault(service => service.Name == wanted.Name) is { } service
                ? (service.Id, AsUpdate(wanted))
                : null,
    };

    private static ServiceCreateRequest AsUpdate(ServiceCreateRequest wanted) =>
        WantedObjects.WithDefaults(ServiceOptions.Set, wanted with { Labels = WantedObjects.WithSet(wanted.Labels, null) });

    private ObjectStep Make(VipCreateRequest wanted, int place) =>
        new(Kinds.Vip, wanted.Name, null, place, snapshot => FindVip(snapshot, wanted.Name), async (registry, asOf, cancel) =>
        {
            if (Vip(registry.Current, wanted.Name) is not { } vip)
                return (await registry.Vips.CreateAsync(wanted with { Labels = WantedObjects.WithSet(wanted.Labels, request.Set) }, by,
                    cancel)).Revision;
            CheckSet(Kinds.Vip, vip.Name, vip.Labels);
            // A plain floating VIP can become fenced.
            Unchangeable.Check(wanted.Mode == FloatingVipMode.Fenced ? vip with { Mode = wanted.Mode } : vip, wanted);
            var update = wanted with { Labels = WantedObjects.WithSet(wanted.Labels, null), NotifyStates = wanted.NotifyStates ?? [] };
            return (await registry.Vips.UpdateAsync(vip.Id, WantedObjects.WithDefaults(VipOptions.Set, update), by, cancel, asOf)).Revision;
        })
        {
            Group = wanted.SyncGroup,
        };

    private void CheckSet(string kind, string name, IReadOnlyDictionary<string, string> labels)
    {
        if (request.Set is { } set && labels.GetValueOrDefault(ApplyRequest.SetLabel) is { } other && other != set)
            throw Refuse.Conflict("other-set", kind, name,
                $"the object was created by a file with 'name: {other}', but this file has 'name: {set}'",
                "remove the object from one of the files, or give both files the same name");
    }

    private static (string, WantedObject)? FindNetwork(Snapshot snapshot, string name) =>
        Network(snapshot, name) is { } network
            ? (Kinds.Network.Key(network.Id), new WantedObject { Network = WantedObjects.Of(network) })
            : null;

    private static (string, WantedObject)? FindService(Snapshot snapshot, string network, string name) =>
        snapshot.Find(Kinds.Network, network).Value is { } on
            && snapshot.ServicesOf(on).FirstOrDefault(service => service.Name == name) is { } service
            ? (Kinds.Service.Key(service.Id), new WantedObject { Service = WantedObjects.Of(snapshot, service) })
            : null;

    private static (string, WantedObject)? FindVip(Snapshot snapshot, string name) =>
        Vip(snapshot, name) is { } vip ? (Kinds.Vip.Key(vip.Id), new WantedObject { Vip = WantedObjects.Of(snapshot, vip) }) : null;

    // By name alone: a reference may also be the beginning of an id.
    private static Network? Network(Snapshot snapshot, string name) =>
        snapshot.Find(Kinds.Network, name).Candidates.FirstOrDefault(network => network.Name == name);

    private static FloatingVip? Vip(Snapshot snapshot, string name) =>
        snapshot.Find(Kinds.Vip, name).Candidates.FirstOrDefault(vip => vip.Name == name);
}
