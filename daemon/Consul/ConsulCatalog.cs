using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>
/// The registry as a Consul client sees it: nodes are Consul's nodes, backends are instances, states are checks.
/// Pure, and the same for the same registry, so that who waits for a change is not woken by nothing.
/// </summary>
/// <param name="dc">A peer's name shows the services imported from it, under the names that they have there.</param>
internal sealed class ConsulCatalog(Snapshot snapshot, string? dc = null, string? network = null, IPeerRoutes? routes = null)
{
    /// <summary>Labels of endpoints that an application registered here.</summary>
    public const string IdLabel = RuntimeLabels.ConsulId,
        TagsLabel = "consul.tags", CheckLabel = "consul.check", MetaLabel = "consul.meta.";
    public const string CheckNameLabel = CheckLabel + "-name", CheckNotesLabel = CheckLabel + "-notes", ExpiryLabel = CheckLabel +
        "-expiry";
    private const string Passing = "passing", Critical = "critical";
    private readonly Peer? _peer = dc is null ? null : snapshot.PeerNamed(dc);
    private readonly string _dc = dc ?? snapshot.Nodes.Values.Select(node => node.Dc).Min(StringComparer.Ordinal) ?? "";

    public IReadOnlyList<string> Datacenters =>
    [
        .. snapshot.Nodes.Values.Select(node => node.Dc).Distinct().Order(StringComparer.Ordinal),
        .. snapshot.Peers.Values.Select(peer => peer.Name).Order(StringComparer.Ordinal),
    ];

    public IEnumerable<Node> Members => _peer is not null ? [ConsulInstances.NodeOf(_peer, _dc)]
        : snapshot.Nodes.Values.Where(node => dc is null || node.Dc == dc).OrderBy(node => node.Name, StringComparer.Ordinal);

    public IEnumerable<Node> Nodes => Members
        .UnionBy(Outside.Select(instances => instances.First().Node).OrderBy(node => node.Name, StringComparer.Ordinal), node => node.Id);

    /// <summary>The instances that are not on a node of this cluster, by the id of their Consul node.</summary>
    private ILookup<string, ConsulInstance> Outside => field ??= snapshot.Services.Values
        .Where(service => service.Peering is { Imported: true } || snapshot.ExternalsOf(service.Id).Count > 0)
        .SelectMany(InstancesOf).Where(instance => instance.Backend.Node is null).ToLookup(instance => instance.Node.Id);

    /// <summary>Every service with all tags of its instances. A service without instances is there too: whoever follows it should not take
    /// it for gone.</summary>
    public SortedDictionary<string, List<string>> Services()
    {
        var services = new SortedDictionary<string, List<string>>(StringComparer.Ordinal) { ["consul"] = [] };
        foreach (var service in snapshot.Services.Values.Where(IsAsked))
        {
            var tags = InstancesOf(service).SelectMany(instance => TagsOf(service, instance.Backend));
            services[NameOf(service)] =
                [.. services.GetValueOrDefault(NameOf(service), []).Concat(tags).Distinct().Order(StringComparer.Ordinal)];
        }
        return services;
    }

    public List<ConsulEntry> Instances(string service, IReadOnlyList<string> tags, bool onlyPassing) =>
    [
        .. snapshot.Services.Values.Where(one => NameOf(one) == service).SelectMany(InstancesOf).Select(Entry)
            .Where(entry => tags.All(entry.Service.Tags.Contains) && (!onlyPassing || entry.Checks.All(check => check.Status == Passing)))
            .OrderBy(entry => entry.Node.Node, StringComparer.Ordinal).ThenBy(entry => entry.Service.ID, StringComparer.Ordinal),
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
            Namespace = entry.Service.Namespace,
            CreateIndex = entry.Service.CreateIndex,
            ModifyIndex = entry.Service.ModifyIndex,
        })];

    /// <returns>Null: there is no such node.</returns>
    public ConsulNodeServices? Node(string reference) => Find(reference) is { } node
        ? new ConsulNodeServices(Of(node), EntriesOn(node).ToDictionary(entry => entry.Service.ID, entry => entry.Service))
        : null;

    public Dictionary<string, ConsulService> ServicesOn(string nodeId) => snapshot.Nodes.TryGetValue(nodeId, out var node)
        ? EntriesOn(node).ToDictionary(entry => entry.Service.ID, entry => entry.Service)
        : [];

    public List<ConsulCheck> ChecksOnNode(string reference) => Find(reference) is { } node
        ? [.. NodeChecks(node), .. EntriesOn(node).SelectMany(entry => entry.Checks.Where(check => check.ServiceID.Length > 0))]
        : [];

    public List<ConsulCheck> ChecksOf(string service) =>
        [.. Instances(service, [], onlyPassing: false).SelectMany(entry => entry.Checks.Where(check => check.ServiceID.Length > 0))];

    /// <param name="state">any, passing, warning or critical.</param>
    public List<ConsulCheck> ChecksIn(string state) =>
        [.. Nodes.SelectMany(node => ChecksOnNode(node.Id)).Where(check => state == "any" || check.Status == state)];

    public static ConsulNode Of(Node node) => new()
    {
        ID = node.Id,
        Node = node.Name,
        Address = node.Address.ToString(),
        Datacenter = node.Dc,
        TaggedAddresses = new Dictionary<string, string> { ["lan"] = node.Address.ToString(), ["wan"] = node.Address.ToString() },
        Meta = node.Labels.ToDictionary(label => MetaKey(label.Key), label => label.Value),
    };

    /// <summary>The instance's id for Consul: the one it was registered by, else the endpoint's.</summary>
    public static string IdOf(Backend backend) => backend.Labels.GetValueOrDefault(IdLabel) ?? backend.Id;

    public static string CheckIdOf(Backend backend) => backend.Labels.GetValueOrDefault(CheckLabel) ?? $"service:{IdOf(backend)}";

    /// <summary>Tags of an instance: those it was registered with, and the labels of service and endpoint, as <c>key=value</c>.</summary>
    public static IReadOnlyList<string> TagsOf(Service service, Backend backend) =>
    [
        .. ReadTags(backend.Labels.GetValueOrDefault(TagsLabel) ?? service.Labels.GetValueOrDefault(TagsLabel) ?? "")
            .Concat(service.Labels.Concat(backend.Labels).Where(label => !Backend.IsRegistrationLabel(label.Key))
                .OrderBy(label => label.Key, StringComparer.Ordinal).Select(
                    label => label.Value.Length == 0 ? label.Key : $"{label.Key}={label.Value}"))
            .Distinct(),
    ];

    /// <summary>Tags in one label: <c>v1,blue</c>, or, where that would change one, a list in JSON.</summary>
    public static string WriteTags(IReadOnlyList<string> tags)
    {
        var plain = string.Join(',', tags);
        return ReadTags(plain).SequenceEqual(tags) ? plain : JsonSerializer.Serialize([.. tags], ConsulJson.Default.ListString);
    }

    /// <summary>Letters, digits, '-' and '_', as Consul has it.</summary>
    public static bool IsOfMetaKey(char c) => char.IsAsciiLetterOrDigit(c) || c is '-' or '_';

    private static List<string> ReadTags(string text)
    {
        if (text.StartsWith("[\"", StringComparison.Ordinal))
        {
            try
            {
                return JsonSerializer.Deserialize(text, ConsulJson.Default.ListString)!;
            }
            catch (JsonException)
            {
                // Tags of people who like brackets.
            }
        }
        return [.. text.Split(',', StringSplitOptions.RemoveEmptyEntries)];
    }

    private Node? Find(string reference) => Nodes.FirstOrDefault(node => node.Name == reference || node.Id == reference);

    private bool IsAsked(Service service) => (network is null || snapshot.Networks.GetValueOrDefault(service.NetworkId)?.Name == network)
        && (_peer is null || (service.Peering is { Imported: true } && PeeringRules.Concerns(service, _peer.Name)));

    private string NameOf(Service service) =>
        _peer is not null && service.Peering is { Remotes: [var remote] } ? remote.Export.Split('/')[1] : service.Name;

    private IEnumerable<ConsulInstance> InstancesOf(Service service) => !IsAsked(service) ? []
        : ConsulInstances.Of(snapshot, snapshot.BackendsOf(service, routes), _dc)
            .Where(instance => _peer is not null ? instance.Node.Id == _peer.Id : dc is null || instance.Node.Dc == dc);

    private IEnumerable<ConsulEntry> EntriesOn(Node node) => (!snapshot.Nodes.ContainsKey(node.Id) ? Outside[node.Id]
        : snapshot.EndpointsOf(node).SelectMany(endpoint => endpoint.Served()).Distinct().Select(snapshot.Services.GetValueOrDefault)
            .OfType<Service>().SelectMany(InstancesOf).Where(instance => instance.Node.Id == node.Id))
        .OrderBy(instance => instance.Backend.Id, StringComparer.Ordinal).Select(Entry);

    private ConsulEntry Entry(ConsulInstance instance)
    {
        var (service, backend, node, _) = instance;
        var port = backend.PortFor(service.Ports.FirstOrDefault()?.Target ?? 0);
        var addresses = new Dictionary<string, ConsulAddress>();
        if (backend.Address4 is { } four)
            addresses["lan_ipv4"] = new ConsulAddress(four.ToString(), port);
        if (backend.Address6 is { } six)
            addresses["lan_ipv6"] = new ConsulAddress(six.ToString(), port);
        var on = snapshot.Networks.GetValueOrDefault(backend.Endpoint.NetworkId)?.Name ?? backend.Endpoint.NetworkId;
        var meta = new Dictionary<string, string> { ["network"] = on, ["endpoint"] = backend.Name };
        foreach (var (key, value) in service.Labels.Concat(backend.Labels))
        {
            if (key.StartsWith(MetaLabel, StringComparison.Ordinal))
                meta[MetaKey(key[MetaLabel.Length..])] = value;
            else if (!Backend.IsRegistrationLabel(key))
                meta[MetaKey(key)] = value;
        }
        // Not more than its configured weight: a ramp would wake everybody who waits for a change.
        return new ConsulEntry(Of(node), new ConsulService
        {
            ID = IdOf(backend),
            Service = NameOf(service),
            Tags = TagsOf(service, backend),
            Meta = meta,
            Address = backend.Address?.ToString() ?? "",
            TaggedAddresses = addresses,
            Port = port,
            Weights = new ConsulWeights(backend.Weight, 1),
            Namespace = on,
            Datacenter = node.Dc,
            CreateIndex = Math.Max(1, backend.Endpoint.CreatedAtUnixMs),
            ModifyIndex = Math.Max(1, Math.Max(backend.Endpoint.CreatedAtUnixMs, backend.StateSinceUnixMs)),
        }, [.. NodeChecks(node), Check(instance)]);
    }

    /// <summary>
    /// A silent daemon does not make a node's instances bad: other nodes probe them, and their own states say what was found.
    /// </summary>
    private static IEnumerable<ConsulCheck> NodeChecks(Node node)
    {
        if (ConsulInstances.IsExternal(node))
            yield break;
        yield return new ConsulCheck
        {
            Node = node.Name,
            CheckID = "serfHealth",
            Name = "Serf Health Status",
            Status = node.State == NodeState.Down ? Critical : Passing,
            Output = node.State switch
            {
                NodeState.Ready => "Agent alive and reachable",
                NodeState.Unmanaged => "the node's daemon sends no heartbeats; other nodes run health checks on its containers",
                _ => "the node is down",
            },
        };
        if (node.Availability == NodeAvailability.Drain)
            yield return new ConsulCheck
            {
                Node = node.Name,
                CheckID = "_node_maintenance",
                Name = "Node Maintenance Mode",
                Status = Critical,
                Output = "the node is being drained",
            };
    }

    private ConsulCheck Check(ConsulInstance instance)
    {
        var (service, backend, node, forced) = instance;
        var (status, output) = backend.State switch
        {
            _ when forced => (Passing, "too few backends pass their health checks, so all backends get traffic (panic mode)"),
            _ when backend.Runtime.Explain() is { } reason => (Critical, reason),
            EndpointState.Healthy => (Passing, "healthy"),
            EndpointState.Recovering => (Passing, "recovering: the backend's share of traffic is increasing (slow start)"),
            EndpointState.Draining => (Critical, "draining: the backend gets no new connections"),
            EndpointState.Maintenance => (Critical, "in maintenance"),
            EndpointState.Starting => (Critical, "starting: the backend has not passed its health check yet"),
            EndpointState.Unreachable => (Critical, "unreachable"),
            _ => (Critical, "the backend is failing its health check"),
        };
        var maintained = backend.StoredState is EndpointState.Draining or EndpointState.Maintenance;
        var id = IdOf(backend);
        return new ConsulCheck
        {
            Node = node.Name,
            CheckID = maintained ? $"_service_maintenance:{id}" : CheckIdOf(backend),
            Name = maintained
                ? "Service Maintenance Mode"
                : backend.Labels.GetValueOrDefault(CheckNameLabel) ?? $"Service '{NameOf(service)}' check",
            Notes = maintained ? "" : backend.Labels.GetValueOrDefault(CheckNotesLabel) ?? "",
            Status = status,
            Output = output,
            ServiceID = id,
            ServiceName = NameOf(service),
            ServiceTags = TagsOf(service, backend),
            Type = (backend.OwnCheck ?? service.Health)?.Kind.ToString().ToLowerInvariant() ?? "",
        };
    }

    private static string MetaKey(string key) => string.Concat(key.Select(c => IsOfMetaKey(c) ? c : '_'));
}
