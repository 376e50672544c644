using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>
/// The registry as a Consul client sees it: registrations and backends are instances. Pure, and equal registries give equal answers, so
/// that a blocking query returns only after a real change.
/// </summary>
/// <param name="dc">A peer's name shows the services imported from it, under the names that they have there.</param>
/// <param name="network">Shows only this network, also if the client cannot reach it.</param>
internal sealed class ConsulCatalog(Snapshot snapshot, string? dc = null, string? network = null, IPeerRoutes? routes = null)
{
    private readonly ConsulEntries _entries = new(snapshot);
    private readonly Dictionary<string, int?> _ranks = [];
    private readonly Dictionary<string, Dictionary<(string Service, string Container), string>> _nearest = [];
    private readonly Peer? _peer = dc is null ? null : snapshot.PeerNamed(dc);
    private readonly string _dc = dc ?? snapshot.Nodes.Values.Select(node => node.Dc).Min(StringComparer.Ordinal) ?? "";

    public CatalogClient Client { get; init; } = new();

    /// <summary>Only nodes with all of these, each as <c>KEY:VALUE</c>.</summary>
    public IReadOnlyList<string> NodeMeta { get; init; } = [];

    /// <summary>For DNS answers, which are this node's own: they leave out the backends that its balancers do not use.</summary>
    public ReachabilityTable Reachability { get; init; } = ReachabilityTable.Empty;

    public IReadOnlyList<string> Datacenters =>
    [
        .. snapshot.Nodes.Values.Select(node => node.Dc).Distinct().Order(StringComparer.Ordinal),
        .. snapshot.Peers.Values.Select(peer => peer.Name).Order(StringComparer.Ordinal),
    ];

    public IEnumerable<Node> Members => _peer is not null ? [ConsulInstances.NodeOf(_peer, _dc)]
        : snapshot.Nodes.Values.Where(node => dc is null || node.Dc == dc).OrderBy(node => node.Name, StringComparer.Ordinal);

    public IEnumerable<Node> Nodes => Members.Where(HasMeta)
        .UnionBy(Outside.Select(instances => instances.First().Node).OrderBy(node => node.Name, StringComparer.Ordinal), node => node.Id);

    /// <summary>The instances that are not on a node of this cluster, by the id of their Consul node.</summary>
    private ILookup<string, ConsulInstance> Outside => field ??= snapshot.Services.Values
        .Where(service => service.Peering is { Imported: true } || snapshot.ExternalsOf(service.Id).Count > 0)
        .SelectMany(InstancesOf).Where(instance => instance.Backend.Node is null).ToLookup(instance => instance.Node.Id);

    private ILookup<string, Registration> RegistrationsByNode => field ??= snapshot.Registrations.Values.ToLookup(one => one.NodeId);

    public static bool HasDatacenter(Snapshot snapshot, string dc) =>
        snapshot.PeerNamed(dc) is not null || snapshot.Nodes.Values.Any(node => node.Dc == dc);

    /// <summary>Every service with the tags of all its instances. One that an operator created is listed without instances too.</summary>
    public SortedDictionary<string, List<string>> Services()
    {
        var registered = snapshot.Registrations.Values.Where(IsAsked).Select(one => (one.Name, Tags: _entries.TagsOf(one).AsEnumerable()));
        var others = from service in snapshot.Services.Values.Where(IsAsked)
                     let instances = InstancesOf(service).ToList()
                     where instances.Count > 0 || (NodeMeta.Count == 0 && !service.Labels.ContainsKey(ConsulLabels.Created))
                     select (Name: NameOf(service), Tags: instances.SelectMany(one => ConsulEntries.TagsOf(service, one.Backend)));
        return new(registered.Concat(others).Append((Name: "consul", Tags: [])).GroupBy(one => one.Name).ToDictionary(same => same.Key,
            same => same.SelectMany(one => one.Tags).Distinct().Order(StringComparer.Ordinal).ToList()), StringComparer.Ordinal);
    }

    /// <summary>As in Consul, the letter case of names and tags does not matter.</summary>
    public List<ConsulEntry> Instances(string service, IReadOnlyList<string> tags, bool onlyPassing) =>
    [
        .. Entries(snapshot.RegistrationsNamed(service).Where(one => !IsAvoided(one)), Named(service).SelectMany(InstancesOf))
            .Where(entry => tags.All(tag => entry.Service.Tags.Contains(tag, StringComparer.OrdinalIgnoreCase))
                && (!onlyPassing || entry.Checks.All(check => check.Status == RegisteredCheck.Passing))),
    ];

    public List<ConsulCatalogService> Flat(string service, IReadOnlyList<string> tags) =>
        [.. Instances(service, tags, onlyPassing: false).Select(entry => new ConsulCatalogService
        {
            ID = entry.Node.ID,
            Node = entry.Node.Node,
            Address = entry.Node.Address,
            Datacenter = entry.Node.Datacenter,
            TaggedAddresses = entry.Node.TaggedAddresses,
            NodeMeta = entry.Node.Meta,
            ServiceID = entry.Service.ID,
            ServiceName = entry.Service.Service,
            ServiceTags = entry.Service.Tags,
            ServiceAddress = entry.Service.Address,
            ServiceTaggedAddresses = entry.Service.TaggedAddresses,
            ServicePort = entry.Service.Port,
            ServiceMeta = entry.Service.Meta,
            ServiceWeights = entry.Service.Weights,
            ServiceEnableTagOverride = entry.Service.EnableTagOverride,
            Namespace = entry.Service.Namespace,
            CreateIndex = entry.Service.CreateIndex,
            ModifyIndex = entry.Service.ModifyIndex,
        })];

    /// <returns>Null: there is no such node.</returns>
    public ConsulNodeServices? Node(string reference) =>
        Find(reference) is { } node ? new ConsulNodeServices(ConsulEntries.NodeOf(node), ServicesOn(node)) : null;

    /// <summary>Labels can give two backends the same ID.</summary>
    public Dictionary<string, ConsulService> ServicesOn(Node node) =>
        EntriesOn(node).DistinctBy(entry => entry.Service.ID).ToDictionary(entry => entry.Service.ID, entry => entry.Service);

    public List<ConsulCheck> ChecksOnNode(string reference) => Find(reference) is { } node ? [.. ChecksOn(node)] : [];

    public List<ConsulCheck> ChecksOf(string service) =>
        [.. Instances(service, [], onlyPassing: false).SelectMany(entry => entry.Checks.Where(check => check.ServiceID.Length > 0))];

    /// <param name="state">any, passing, warning or critical.</param>
    public List<ConsulCheck> ChecksIn(string state) =>
        [.. Nodes.SelectMany(ChecksOn).Where(check => state == "any" || check.Status == state)];

    public Node? Find(string reference)
    {
        bool IsMeant(Node node) => node.Name.Equals(reference, StringComparison.OrdinalIgnoreCase) || node.Id == reference;
        // The other nodes take long to list, and are named by an address or after a peer.
        return Members.FirstOrDefault(IsMeant)
            ?? (Prefixes.ParseAddress(reference) is not null || !snapshot.Peers.IsEmpty ? Nodes.FirstOrDefault(IsMeant) : null);
    }

    public IEnumerable<ConsulEntry> EntriesOn(Node node) => Entries(RegistrationsByNode[node.Id], !snapshot.Nodes.ContainsKey(node.Id)
        ? Outside[node.Id]
        : snapshot.EndpointsOf(node).SelectMany(endpoint => endpoint.Served()).Distinct().Select(snapshot.Services.GetValueOrDefault)
            .OfType<Service>().SelectMany(InstancesOf).Where(instance => instance.Node.Id == node.Id));

    private IEnumerable<ConsulCheck> ChecksOn(Node node) =>
        _entries.ChecksOf(node).Concat(EntriesOn(node).SelectMany(entry => entry.Checks.Where(check => check.ServiceID.Length > 0)));

    private IEnumerable<ConsulEntry> Entries(IEnumerable<Registration> registrations, IEnumerable<ConsulInstance> backends) =>
        registrations.Where(IsAsked).Select(one => _entries.Of(one, snapshot.Nodes[one.NodeId]))
            .Concat(backends.OrderBy(one => one.Backend.Id, StringComparer.Ordinal).Select(one => _entries.Of(one, NameOf(one.Service))))
            .OrderBy(entry => entry.Node.Node, StringComparer.Ordinal).ThenBy(entry => entry.Service.ID, StringComparer.Ordinal);

    private IEnumerable<Service> Named(string name) => _peer is not null
        ? snapshot.Services.Values.Where(service => NameOf(service).Equals(name, StringComparison.OrdinalIgnoreCase))
        : CatalogRules.Listed(snapshot)[name];

    private bool IsAsked(Service service) => !service.Unlisted && IsAskedNetwork(service.NetworkId)
        && (_peer is null || (service.Peering is { Imported: true } && PeeringRules.Concerns(service, _peer.Name)));

    /// <summary>A host gets every registration, because it may pass the address on, as Nomad's templates do.</summary>
    private bool IsAsked(Registration one) => one.ServiceId != Registration.NodeChecks && !RegisteredContainers.IsDetached(snapshot, one)
        && snapshot.Nodes.TryGetValue(one.NodeId, out var node) && IsAsked(node)
        && snapshot.Endpoints.GetValueOrDefault(one.EndpointId ?? "")?.NetworkId is var networkId && IsAskedNetwork(networkId ?? "")
        && (IsReached(networkId) || (networkId is not null && Client.Networks is null));

    private bool IsAsked(Node node) => (_peer is not null ? node.Id == _peer.Id : dc is null || node.Dc == dc) && HasMeta(node);

    private bool IsAskedNetwork(string id) =>
        snapshot.Networks.GetValueOrDefault(id) is var found && Client.MayRead(found) && (network is null || found?.Name == network);

    /// <param name="networkId">Null: an address outside the overlay networks.</param>
    private bool IsReached(string? networkId) =>
        network is not null || (networkId is null ? !Client.IsInternal : RankOf(networkId) is not null);

    private int? RankOf(string networkId) => _ranks.TryGetValue(networkId, out var known) ? known
        : _ranks[networkId] = snapshot.Networks.TryGetValue(networkId, out var found) ? Client.RankOf(snapshot, found) : null;

    private bool HasMeta(Node node) => NodeMeta.All(wanted =>
        node.Labels.Any(label => $"{ConsulLabels.MetaKey(label.Key)}:{label.Value}" == (wanted.Contains(':') ? wanted : $"{wanted}:")));

    private string NameOf(Service service) => _peer is not null && service.Peering is { Remotes: [var remote] }
        ? remote.Export.Split('/')[1]
        : Catalog.NameOf(service);

    /// <summary>The backends that the client can reach, and that neither a registration nor a nearer address stands for.</summary>
    private IEnumerable<ConsulInstance> InstancesOf(Service service)
    {
        if (!IsAsked(service))
            return [];
        var registered = snapshot.RegistrationsNamed(service.Name).Select(one => RegisteredContainers.BackendOf(snapshot, one)?.Endpoint)
            .OfType<Endpoint>().Where(endpoint => IsAskedNetwork(endpoint.NetworkId) && IsReached(endpoint.NetworkId))
            .Select(endpoint => endpoint.ContainerKey()).ToHashSet();
        var (backends, nearest) = (BackendsOf(service), NearestOf(NameOf(service)));
        return
            from instance in ConsulInstances.Of(snapshot, backends, _dc)
            let backend = instance.Backend
            let container = backend.Endpoint.ContainerKey()
            where IsAsked(instance.Node) && IsReached(backend.Origin == BackendOrigin.External ? null : service.NetworkId)
                && !registered.Contains(container) && nearest.GetValueOrDefault((service.Name, container), service.Id) == service.Id
                && !IsLeaving(backend) && !backends.IsAvoided(backend)
            select instance;
    }

    /// <summary>For the containers that serve under one name on several networks: the ID of the service that lists each.</summary>
    private Dictionary<(string Service, string Container), string> NearestOf(string name)
    {
        if (_nearest.TryGetValue(name, out var known))
            return known;
        var services = Named(name).Where(service => IsAsked(service) && IsReached(service.NetworkId)).ToList();
        return _nearest[name] = services.Count < 2 ? [] : services
            .OrderBy(service => RankOf(service.NetworkId)).ThenBy(one => snapshot.Networks[one.NetworkId].Name, StringComparer.Ordinal)
            .SelectMany(snapshot.EndpointsOf, (service, endpoint) => (Key: (service.Name, endpoint.ContainerKey()), service.Id))
            .DistinctBy(entry => entry.Key).ToDictionary();
    }

    private ServiceBackends BackendsOf(Service service) => Reachability.Apply(snapshot, snapshot.BackendsOf(service, routes));

    private bool IsAvoided(Registration one) => Reachability != ReachabilityTable.Empty
        && RegisteredContainers.BackendOf(snapshot, one) is { IsPassing: true } stored
        && BackendsOf(snapshot.Services[stored.ServiceId!]) is var backends
        && !backends.All.Any(backend => backend.Id == stored.Id && backend.IsPassing && !backends.IsAvoided(backend));

    /// <summary>Its registration has changed or ended, and its node is about to take it out of the service.</summary>
    private bool IsLeaving(Backend backend) => backend.Labels.ContainsKey(ConsulLabels.Applied)
        && backend.Node?.Features.Contains(Registration.Feature) == true && CatalogSync.OlderManager(snapshot) is null;
}
