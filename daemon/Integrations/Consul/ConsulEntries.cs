using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.RegisteredCheck;

namespace OverlayNet.Daemon.Consul;

/// <summary>Describes one registration or backend as an instance in Consul, with its node and its checks. Pure.</summary>
internal sealed class ConsulEntries(Snapshot snapshot)
{
    public const string SerfHealth = "serfHealth";

    private readonly Dictionary<string, List<ConsulCheck>> _nodeChecks = [];

    public static string IdOf(Backend backend) => backend.Labels.GetValueOrDefault(ConsulLabels.Id) ?? backend.Id;

    public static string CheckIdOf(Backend backend) => backend.Labels.GetValueOrDefault(ConsulLabels.Check) ?? $"service:{IdOf(backend)}";

    public static ConsulNode NodeOf(Node node) => new()
    {
        ID = node.Id,
        Node = node.Name,
        Address = node.Address.ToString(),
        Datacenter = node.Dc,
        TaggedAddresses = new[] { "lan", $"lan_{FamilyOf(node.Address)}", "wan", $"wan_{FamilyOf(node.Address)}" }
            .ToDictionary(tag => tag, _ => node.Address.ToString()),
        Meta = node.Labels.DistinctBy(label => ConsulLabels.MetaKey(label.Key))
            .ToDictionary(label => ConsulLabels.MetaKey(label.Key), label => label.Value),
    };

    /// <summary>The tags that it was given, and the labels of the service and the endpoint as <c>key=value</c>.</summary>
    public static IReadOnlyList<string> TagsOf(Service service, Backend backend, IReadOnlyList<string>? registered = null)
    {
        var own = registered ?? ConsulLabels.ReadTags(backend.Labels.GetValueOrDefault(ConsulLabels.Tags));
        return [.. (own.Count > 0 ? own : ConsulLabels.ReadTags(service.Labels.GetValueOrDefault(ConsulLabels.Tags)))
            .Union(service.Labels.Concat(backend.Labels).Where(label => !Backend.IsRegistrationLabel(label.Key))
                .OrderBy(label => label.Key, StringComparer.Ordinal)
                .Select(label => label.Value.Length == 0 ? label.Key : $"{label.Key}={label.Value}"))];
    }

    public IReadOnlyList<string> TagsOf(Registration one) => RegisteredContainers.BackendOf(snapshot, one) is { } backend
        ? TagsOf(snapshot.Services[backend.ServiceId!], backend, one.Tags)
        : one.Tags;

    public ConsulEntry Of(ConsulInstance instance, string name)
    {
        var (service, backend, node, _) = instance;
        var port = backend.PortFor(service.Ports.FirstOrDefault()?.Target ?? 0);
        var described = new ConsulService
        {
            ID = IdOf(backend),
            Service = name,
            Tags = TagsOf(service, backend),
            Meta = MetaOf(service.Labels.Concat(backend.Labels), backend.Endpoint),
            Address = backend.Address?.ToString() ?? "",
            TaggedAddresses = Tagged("lan", backend.Addresses, port).ToDictionary(),
            Port = port,
            // Not the effective weight: a slow start would wake every blocking query.
            Weights = new ConsulWeights(backend.Weight, 1),
            Namespace = NetworkOf(backend.Endpoint),
            Datacenter = node.Dc,
            CreateIndex = Math.Max(1, backend.Endpoint.CreatedAtUnixMs),
            ModifyIndex = Math.Max(1, Math.Max(backend.Endpoint.CreatedAtUnixMs, backend.StateSinceUnixMs)),
        };
        return Entry(node, described, BackendChecks.Of(instance, name)) with
        {
            Addresses = [.. backend.Addresses.Where(address => backend.Serves(address.AddressFamily))],
        };
    }

    public ConsulEntry Of(Registration one, Node node)
    {
        var (container, backend) = (RegisteredContainers.EndpointOf(snapshot, one), RegisteredContainers.BackendOf(snapshot, one));
        var service = backend is null ? null : snapshot.Services[backend.ServiceId!];
        var port = one.Port != 0 ? one.Port : service?.Ports.FirstOrDefault()?.Target ?? 0;
        IPAddress[] literal = Prefixes.ParseAddress(one.Address) is { } address ? [address] : [];
        var labels = service?.Labels.Concat(backend!.Labels.Where(label => !Backend.IsRegistrationLabel(label.Key)));
        var described = new ConsulService
        {
            ID = one.ServiceId,
            Service = one.Name,
            Tags = TagsOf(one),
            Meta = labels is null ? one.Meta : one.Meta.UnionBy(MetaOf(labels, container!), field => field.Key).ToDictionary(),
            Address = one.Address,
            TaggedAddresses = one.TaggedAddresses.Select(tagged => (tagged.Tag, new ConsulAddress(tagged.Address, tagged.Port)))
                .Concat(Tagged("lan", backend?.Addresses ?? literal, port)).Concat(Tagged("wan", literal, port))
                .DistinctBy(tagged => tagged.Item1).ToDictionary(),
            Port = port,
            Weights = new(backend is not null && IdOf(backend) == one.ServiceId ? backend.Weight : one.Weight ?? 1, one.WarningWeight),
            EnableTagOverride = one.EnableTagOverride,
            Namespace = container is null ? "" : NetworkOf(container),
            Datacenter = node.Dc,
            CreateIndex = Math.Max(1, container?.CreatedAtUnixMs ?? 0),
            ModifyIndex = Math.Max(1, Math.Max(container?.CreatedAtUnixMs ?? 0, backend?.StateSinceUnixMs ?? 0)),
        };
        var own = one.Address.Length == 0 ? [node.Address] : literal.Length > 0 ? literal : one.Resolved;
        var others = one.TaggedAddresses.Where(tagged => tagged.Tag is "lan_ipv4" or "lan_ipv6")
            .Select(tagged => Prefixes.ParseAddress(tagged.Address)).OfType<IPAddress>()
            .Concat(backend?.Addresses.Where(other => backend.Serves(other.AddressFamily)) ?? []);
        return Entry(node, described, BackendChecks.Of(snapshot, one, node, container, backend)) with
        {
            Addresses = [.. own, .. others.ExceptBy(own.Select(FamilyOf), FamilyOf)],
        };
    }

    public List<ConsulCheck> ChecksOf(Node node) => _nodeChecks.TryGetValue(node.Id, out var known) ? known
        : _nodeChecks[node.Id] = [.. NodeChecks(node).DistinctBy(check => check.Id).Select(check => Describe(check, node, null))];

    /// <summary>A silent daemon does not fail a node's backends: other nodes probe them.</summary>
    private IEnumerable<RegisteredCheck> NodeChecks(Node node)
    {
        if (ConsulInstances.IsExternal(node))
            yield break;
        yield return new(SerfHealth, "Serf Health Status", "", node.State == NodeState.Down ? Critical : Passing, Output: node.State switch
        {
            NodeState.Ready => "Agent alive and reachable",
            NodeState.Unmanaged => "the node's daemon sends no heartbeats; other nodes run health checks on its containers",
            _ => "the node is down",
        });
        foreach (var check in snapshot.Registrations.GetValueOrDefault(Registration.IdOf(node.Id, Registration.NodeChecks))?.Checks ?? [])
            yield return check;
        if (node.Availability == NodeAvailability.Drain)
            yield return new(RegistrationEdit.NodeMaintenance, "Node Maintenance Mode", "", Critical, Output: "the node is being drained");
    }

    private ConsulEntry Entry(Node node, ConsulService service, IEnumerable<RegisteredCheck> checks) =>
        new(NodeOf(node), service, [.. ChecksOf(node), .. checks.Select(check => Describe(check, node, service))]);

    private static ConsulCheck Describe(RegisteredCheck check, Node node, ConsulService? service) => new()
    {
        Node = node.Name,
        CheckID = check.Id,
        Name = check.Name,
        Status = check.Status,
        Notes = check.Notes,
        Output = check.Output,
        Type = check.Type,
        ServiceID = service?.ID ?? "",
        ServiceName = service?.Service ?? "",
        ServiceTags = service?.Tags ?? [],
    };

    private Dictionary<string, string> MetaOf(IEnumerable<KeyValuePair<string, string>> labels, Endpoint endpoint)
    {
        var meta = new Dictionary<string, string> { ["network"] = NetworkOf(endpoint), ["endpoint"] = endpoint.Name };
        foreach (var (key, value) in labels)
        {
            if (key.StartsWith(ConsulLabels.Meta, StringComparison.Ordinal))
                meta[ConsulLabels.MetaKey(key[ConsulLabels.Meta.Length..])] = value;
            else if (!Backend.IsRegistrationLabel(key))
                meta[ConsulLabels.MetaKey(key)] = value;
        }
        return meta;
    }

    private string NetworkOf(Endpoint endpoint) => snapshot.Networks.GetValueOrDefault(endpoint.NetworkId)?.Name ?? endpoint.NetworkId;

    private static IEnumerable<(string, ConsulAddress)> Tagged(string scope, IEnumerable<IPAddress> addresses, int port) =>
        addresses.Select(address => ($"{scope}_{FamilyOf(address)}", new ConsulAddress(address.ToString(), port)));

    private static string FamilyOf(IPAddress address) => address.AddressFamily == AddressFamily.InterNetwork ? "ipv4" : "ipv6";
}
