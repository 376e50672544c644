using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>
/// The registry as a Consul client sees it: nodes are Consul's nodes, container endpoints of services are instances, states are checks.
/// Pure, and the same for the same registry, so that who waits for a change is not woken by nothing.
/// </summary>
internal sealed class ConsulCatalog(Snapshot snapshot, string? dc = null, string? network = null)
{
    /// <summary>Labels of endpoints that an application registered here.</summary>
    public const string IdLabel = RuntimeLabels.ConsulId,
        TagsLabel = "consul.tags", CheckLabel = "consul.check", MetaLabel = "consul.meta.";
    public const string CheckNameLabel = CheckLabel + "-name", CheckNotesLabel = CheckLabel + "-notes", ExpiryLabel = CheckLabel +
        "-expiry";
    private const string Passing = "passing", Critical = "critical";

    public IReadOnlyList<string> Datacenters =>
    [
        .. snapshot.Nodes.Values.Select(node => node.Dc).Distinct().Order(StringComparer.Ordinal),
        .. snapshot.Peers.Values.Select(peer => peer.Name).Order(StringComparer.Ordinal),
    ];

    public IEnumerable<Node> Nodes =>
        snapshot.Nodes.Values.Where(node => dc is null || node.Dc == dc).OrderBy(node => node.Name, StringComparer.Ordinal);

    /// <summary>Every service with all tags of its instances. A service without instances is there too: whoever follows it should not take
    /// it for gone.</summary>
    public SortedDictionary<string, List<string>> Services()
    {
        var services = new SortedDictionary<string, List<string>>(StringComparer.Ordinal) { ["consul"] = [] };
        foreach (var service in snapshot.Services.Values.Where(IsAsked))
        {
            var tags = snapshot.ServersOf(service).Where(IsInstance).SelectMany(endpoint => TagsOf(service, endpoint));
            services[service.Name] =
                [.. services.GetValueOrDefault(service.Name, []).Concat(tags).Distinct().Order(StringComparer.Ordinal)];
        }
        return services;
    }

    public List<ConsulEntry> Instances(string service, IReadOnlyList<string> tags, bool onlyPassing) =>
    [
        .. snapshot.Services.Values.Where(one => one.Name == service && IsAsked(one)).SelectMany(EntriesOf)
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
    public static string IdOf(Endpoint endpoint) => endpoint.Labels.GetValueOrDefault(IdLabel) ?? endpoint.Id;

    public static string CheckIdOf(Endpoint endpoint) => endpoint.Labels.GetValueOrDefault(CheckLabel) ?? $"service:{IdOf(endpoint)}";

    /// <summary>Tags of an instance: those it was registered with, and the labels of service and endpoint, as <c>key=value</c>.</summary>
    public static IReadOnlyList<string> TagsOf(Service service, Endpoint endpoint) =>
    [
        .. ReadTags(endpoint.Labels.GetValueOrDefault(TagsLabel) ?? service.Labels.GetValueOrDefault(TagsLabel) ?? "")
            .Concat(service.Labels.Concat(endpoint.Labels).Where(
                label => !label.Key.StartsWith(ServedServices.Registration, StringComparison.Ordinal))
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

    private bool IsAsked(Service service) => network is null || snapshot.Networks.GetValueOrDefault(service.NetworkId)?.Name == network;

    private bool IsInstance(Endpoint endpoint) =>
        endpoint.Kind == EndpointKind.Container && snapshot.Nodes.TryGetValue(endpoint.NodeId, out var node)
            && (dc is null || node.Dc == dc);

    private IEnumerable<ConsulEntry> EntriesOf(Service service)
    {
        var panic = PanicMode.On(snapshot, service);
        return snapshot.ServersOf(service).Where(IsInstance).Select(endpoint => Entry(service, endpoint, panic));
    }

    private IEnumerable<ConsulEntry> EntriesOn(Node node) => snapshot.ServersOf(node)
        .Where(endpoint => IsInstance(endpoint) && endpoint.ServiceId is not null
            && snapshot.Services.TryGetValue(endpoint.ServiceId, out var service) && IsAsked(service))
        .OrderBy(endpoint => endpoint.Id, StringComparer.Ordinal)
        .Select(endpoint => Entry(snapshot.Services[endpoint.ServiceId!], endpoint,
            PanicMode.On(snapshot, snapshot.Services[endpoint.ServiceId!])));

    private ConsulEntry Entry(Service service, Endpoint endpoint, bool panic)
    {
        var node = snapshot.Nodes[endpoint.NodeId];
        var port = service.Ports.FirstOrDefault()?.Target ?? 0;
        var addresses = new Dictionary<string, ConsulAddress>();
        if (endpoint.Address4 is { } four)
            addresses["lan_ipv4"] = new ConsulAddress(four.ToString(), port);
        if (endpoint.Address6 is { } six)
            addresses["lan_ipv6"] = new ConsulAddress(six.ToString(), port);
        var on = snapshot.Networks.GetValueOrDefault(endpoint.NetworkId)?.Name ?? endpoint.NetworkId;
        var meta = new Dictionary<string, string> { ["network"] = on, ["endpoint"] = endpoint.Name };
        foreach (var (key, value) in service.Labels.Concat(endpoint.Labels))
        {
            if (key.StartsWith(MetaLabel, StringComparison.Ordinal))
                meta[MetaKey(key[MetaLabel.Length..])] = value;
            else if (!key.StartsWith(ServedServices.Registration, StringComparison.Ordinal))
                meta[MetaKey(key)] = value;
        }
        // Not more than its configured weight: a ramp would wake everybody who waits for a change.
        return new ConsulEntry(Of(node), new ConsulService
        {
            ID = IdOf(endpoint),
            Service = service.Name,
            Tags = TagsOf(service, endpoint),
            Meta = meta,
            Address = (endpoint.Address4 ?? endpoint.Address6)?.ToString() ?? "",
            TaggedAddresses = addresses,
            Port = port,
            Weights = new ConsulWeights(endpoint.Weight, 1),
            Namespace = on,
            Datacenter = node.Dc,
            CreateIndex = Math.Max(1, endpoint.CreatedAtUnixMs),
            ModifyIndex = Math.Max(1, Math.Max(endpoint.CreatedAtUnixMs, endpoint.StateSinceUnixMs)),
        }, [.. NodeChecks(node), Check(service, endpoint, node, panic)]);
    }

    /// <summary>
    /// A silent daemon does not make a node's instances bad: other nodes probe them, and their own states say what was found.
    /// </summary>
    private static IEnumerable<ConsulCheck> NodeChecks(Node node)
    {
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

    private static ConsulCheck Check(Service service, Endpoint endpoint, Node node, bool panic)
    {
        var (status, output) = PanicMode.Seen(endpoint, panic).State switch
        {
            EndpointState.Healthy when endpoint.State != EndpointState.Healthy =>
                (Passing, "too few backends pass their health checks, so all backends get traffic (panic mode)"),
            EndpointState.Healthy => (Passing, "healthy"),
            EndpointState.Recovering => (Passing, "recovering: the backend's share of traffic is increasing (slow start)"),
            EndpointState.Draining => (Critical, "draining: the backend gets no new connections"),
            EndpointState.Maintenance => (Critical, "in maintenance"),
            EndpointState.Starting => (Critical, "starting: the backend has not passed its health check yet"),
            EndpointState.Unreachable => (Critical, "unreachable"),
            _ => (Critical, "the backend is failing its health check"),
        };
        var maintained = endpoint.State is EndpointState.Draining or EndpointState.Maintenance;
        var id = IdOf(endpoint);
        return new ConsulCheck
        {
            Node = node.Name,
            CheckID = maintained ? $"_service_maintenance:{id}" : CheckIdOf(endpoint),
            Name = maintained
                ? "Service Maintenance Mode"
                : endpoint.Labels.GetValueOrDefault(CheckNameLabel) ?? $"Service '{service.Name}' check",
            Notes = maintained ? "" : endpoint.Labels.GetValueOrDefault(CheckNotesLabel) ?? "",
            Status = status,
            Output = output,
            ServiceID = id,
            ServiceName = service.Name,
            ServiceTags = TagsOf(service, endpoint),
            Type = (endpoint.Health ?? service.Health)?.Kind.ToString().ToLowerInvariant() ?? "",
        };
    }

    private static string MetaKey(string key) => string.Concat(key.Select(c => IsOfMetaKey(c) ? c : '_'));
}
