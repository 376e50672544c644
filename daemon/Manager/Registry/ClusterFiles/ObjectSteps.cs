using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>An object as a registry has it.</summary>
/// <param name="Set">The name of the cluster files that own it; null: none do.</param>
internal sealed record FoundObject(string Key, WantedObject Object, string? Set);

/// <summary>One object that is to be as a request says, or to go.</summary>
/// <param name="Object">Its place in the request; null: it is to go.</param>
/// <param name="Find">The object as a registry has it, and its key; null: it has none.</param>
/// <param name="Change">Makes, changes or removes it; a revision as of which it must still be as it was. Gives the revision of the
/// change.</param>
internal sealed record ObjectStep(
    string Kind, string Name, string? Network, int? Object,
    Func<Snapshot, FoundObject?> Find, Func<ClusterRegistry, long?, CancellationToken, Task<long>> Change)
{
    /// <summary>VIPs that move together change together.</summary>
    public string? Group { get; init; }

    /// <summary>For a service: its id and its update, if a registry has it.</summary>
    public Func<Snapshot, (string Id, ServiceSpec Spec)?>? Update { get; init; }

    /// <summary>For a step that changes several objects in one transaction: the steps that find them.</summary>
    private List<ObjectStep>? Joined { get; init; }

    public List<ObjectStep> Parts => Joined ?? [this];

    public (string Kind, string? Network, string Name) Identity => (Kind, Network, Name);

    public static ObjectStep Join(List<ObjectStep> parts, Func<ClusterRegistry, long?, CancellationToken, Task<long>> change) =>
        parts[0] with { Joined = parts, Change = change };
}

/// <summary>The steps of a request, in the order in which nothing is used before it is there or gone while it is in use.</summary>
/// <param name="checkPorts">Refuses ports that something else on the host holds; beside them, those that the service has.</param>
/// <param name="start">The registry before the first step.</param>
internal sealed class ObjectSteps(ApplyRequest request, Snapshot start, string by,
    Action<IReadOnlyList<ServicePort>, IReadOnlyList<ServicePort>> checkPorts)
{
    /// <summary>The set's floating VIPs that the request does not name.</summary>
    private List<FloatingVip> DroppedVips => field ??=
    [
        .. start.Vips.Values.Where(vip => IsOurs(vip.Labels)).ExceptBy(request.Objects.Select(item => item.Vip?.Name), vip => vip.Name)
            .OrderBy(vip => vip.Name, StringComparer.Ordinal),
    ];

    private VipRenames Predecessors => field ??= new(DroppedVips);

    private Dictionary<string, FloatingVip> Renames => field ??= !request.Prune ? [] : Predecessors.Find(
        request.Objects.Select(item => item.Vip).OfType<VipCreateRequest>().Where(vip => Vip(start, vip.Name) is null));

    public List<ObjectStep> Make()
    {
        var moving = MovingEgress();
        var vips = request.Objects.Select((item, place) => item.Vip is not { } vip ? null
            : Make(moving.Contains(vip) ? vip with { Egress = null } : vip, place)).OfType<ObjectStep>().ToList();
        return
        [
            .. request.Objects.Select((item, place) => item.Network is { } network ? Make(network, place) : null).OfType<ObjectStep>(),
            .. request.Objects.Select((item, place) => item.Service is { } service ? Make(service, place) : null).OfType<ObjectStep>(),
            .. vips,
            .. moving is [] ? [] : (ObjectStep[])[ObjectStep.Join(vips.FindAll(step => moving.Exists(vip => vip.Name == step.Name)),
                (registry, asOf, cancel) => registry.Vips.ReplaceEgressAsync(moving, by, asOf, cancel))],
        ];
    }

    /// <summary>
    /// The floating VIPs whose egress rules change together, because one may take over what another loses. Between two steps, that
    /// traffic would leave from the nodes' addresses.
    /// </summary>
    private List<VipCreateRequest> MovingEgress()
    {
        var changing = (
            from wanted in request.Objects.Select(item => item.Vip)
            where wanted?.Egress is not null
            let stored = Renames.GetValueOrDefault(wanted.Name) ?? Vip(start, wanted.Name)
            let before = (stored is null ? null : VipEgress.Specs(start, stored)) ?? []
            where !before.ToHashSet().SetEquals(wanted.Egress!)
            select (Wanted: wanted, Loses: before.Except(wanted.Egress!).Any())).ToList();
        return changing.Count > 1 && changing.Exists(one => one.Loses) ? changing.ConvertAll(one => one.Wanted) : [];
    }

    /// <summary>What earlier requests of the same set made and this one does not name, last made first.</summary>
    public List<ObjectStep> Remove()
    {
        string NetworkOf(Service service) => start.Networks[service.NetworkId].Name;
        var networks = request.Objects.Select(item => item.Network?.Name).ToHashSet();
        var services = request.Objects.Select(item => item.Service).OfType<ServiceCreateRequest>()
            .Where(service => !networks.Contains(service.Network) || Network(start, service.Network) is not null)
            .Select(service => (start.Find(Kinds.Network, service.Network).Value?.Id, service.Name)).ToHashSet();
        return
        [
            .. DroppedVips.Except(Renames.Values)
                .Select(vip => new ObjectStep(Kinds.Vip, vip.Name, null, null, now => FindVip(now, vip.Name),
                    async (registry, asOf, cancel) => (await registry.Vips.RemoveAsync(vip.Id, by, cancel, asOf)).Revision) {
                        Group = vip.SyncGroup }),
            .. start.Services.Values.Where(service => IsOurs(service.Labels) && !services.Contains((service.NetworkId, service.Name)))
                .OrderBy(service => service.Name, StringComparer.Ordinal)
                .Select(service => new ObjectStep(Kinds.Service, service.Name, NetworkOf(service), null,
                    now => FindService(now, NetworkOf(service), service.Name),
                    async (registry, asOf, cancel) =>
                        (await registry.Services.RemoveAsync(service.Id, null, false, by, cancel, asOf)).Revision)),
            .. start.Networks.Values.Where(network => IsOurs(network.Labels) && !networks.Contains(network.Name))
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
            var update = WantedObjects.WithDefaults(NetworkOptions.Set, wanted with { Labels = UpdatedLabels(wanted.Labels) });
            return (await registry.Networks.UpdateAsync(network.Id, update, by, cancel, asOf)).Revision;
        });

    private ObjectStep Make(ServiceCreateRequest wanted, int place) => new(Kinds.Service, wanted.Name, wanted.Network, place,
        snapshot => FindService(snapshot, wanted.Network, wanted.Name), async (registry, asOf, cancel) =>
        {
            var network = Resolve.Network(registry.Current, wanted.Network);
            var service = Service(registry.Current, network, wanted.Name);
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
        Update = snapshot => Network(snapshot, wanted.Network) is { } network && Service(snapshot, network, wanted.Name) is { } service
            ? (service.Id, AsUpdate(wanted))
            : null,
    };

    private ServiceCreateRequest AsUpdate(ServiceCreateRequest wanted) =>
        WantedObjects.WithDefaults(ServiceOptions.Set, wanted with { Labels = UpdatedLabels(wanted.Labels) });

    private ObjectStep Make(VipCreateRequest wanted, int place)
    {
        var renamed = Renames.GetValueOrDefault(wanted.Name);
        FoundObject? Find(Snapshot now) => FindVip(now, wanted.Name) ?? (renamed is null ? null : FindVip(now, renamed.Name));
        return new(Kinds.Vip, wanted.Name, null, place, Find, async (registry, asOf, cancel) =>
        {
            if (renamed is not null)
                return (await registry.Vips.RenameAsync(renamed, AsUpdate(wanted), by, asOf, cancel)).Revision;
            if (Vip(registry.Current, wanted.Name) is { } vip)
            {
                CheckSet(Kinds.Vip, vip.Name, vip.Labels);
                Unchangeable.Check(vip, wanted);
                return (await registry.Vips.UpdateAsync(vip.Id, AsUpdate(wanted), by, cancel, asOf)).Revision;
            }
            if (!request.Prune && Predecessors.SharingAddress(wanted).FirstOrDefault() is { } old)
                throw Refuse.Conflict("address-taken", "addresses", string.Join(", ", wanted.Addresses!),
                    $"floating VIP '{old.Name}' is no longer in the applied files, but still has this address",
                    $"add --prune to rename '{old.Name}', or choose another address");
            return (await registry.Vips.CreateAsync(wanted with { Labels = WantedObjects.WithSet(wanted.Labels, request.Set) }, by,
                cancel)).Revision;
        })
        {
            Group = wanted.SyncGroup,
        };
    }

    private VipCreateRequest AsUpdate(VipCreateRequest wanted) => WantedObjects.WithDefaults(VipOptions.Set,
        wanted with { Labels = UpdatedLabels(wanted.Labels), NotifyStates = wanted.NotifyStates ?? [] });

    /// <summary>Without the set's label, an update keeps the one that the object has.</summary>
    private Dictionary<string, string> UpdatedLabels(Dictionary<string, string>? labels) =>
        WantedObjects.WithSet(labels, request.Adopt ? request.Set : null);

    private bool IsOurs(IReadOnlyDictionary<string, string> labels) => request.Set is not null && SetOf(labels) == request.Set;

    private static string? SetOf(IReadOnlyDictionary<string, string> labels) =>
        labels.GetValueOrDefault(ApplyRequest.SetLabel) is { Length: > 0 } set ? set : null;

    private void CheckSet(string kind, string name, IReadOnlyDictionary<string, string> labels)
    {
        if (request.Set is { } set && SetOf(labels) is { } other && other != set)
            throw Refuse.Conflict("other-set", kind, name,
                $"the object was created by a file with 'name: {other}', but this file has 'name: {set}'",
                "remove the object from one of the files, or give both files the same name");
    }

    private static FoundObject? FindNetwork(Snapshot snapshot, string name) =>
        Network(snapshot, name) is { } network
            ? new(Kinds.Network.Key(network.Id), new WantedObject { Network = WantedObjects.Of(network) }, SetOf(network.Labels))
            : null;

    private static FoundObject? FindService(Snapshot snapshot, string network, string name) =>
        snapshot.Find(Kinds.Network, network).Value is { } on && Service(snapshot, on, name) is { } service
            ? new(Kinds.Service.Key(service.Id), new WantedObject { Service = WantedObjects.Of(snapshot, service) }, SetOf(service.Labels))
            : null;

    private static FoundObject? FindVip(Snapshot snapshot, string name) =>
        Vip(snapshot, name) is { } vip
            ? new(Kinds.Vip.Key(vip.Id), new WantedObject { Vip = WantedObjects.Of(snapshot, vip) }, SetOf(vip.Labels))
            : null;

    // By name alone: a reference may also be the beginning of an id.
    private static Network? Network(Snapshot snapshot, string name) => snapshot.Named(Kinds.Network, name).FirstOrDefault();

    private static Service? Service(Snapshot snapshot, Network network, string name) =>
        snapshot.Named(Kinds.Service, name, network.Id).FirstOrDefault();

    private static FloatingVip? Vip(Snapshot snapshot, string name) => snapshot.Named(Kinds.Vip, name).FirstOrDefault();
}
