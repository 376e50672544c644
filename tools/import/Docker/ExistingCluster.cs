using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>What the nodes have of one application.</summary>
/// <param name="LocalNode">The node whose daemon was asked.</param>
/// <param name="Usable">The nodes that can take containers: their Docker answers, and they are not drained.</param>
internal sealed record ProjectHosts(string LocalNode, IReadOnlyList<ProjectHost> Hosts, IReadOnlyList<string> Usable);

/// <summary>What the cluster has already, so that an import neither takes it over nor collides with it.</summary>
/// <param name="snapshot">Null: the cluster could not be read, and counts as empty.</param>
internal sealed class ExistingCluster(RegistrySnapshot? snapshot)
{
    private readonly ILookup<string, Network> _networks = (snapshot?.Networks ?? []).ToLookup(network => network.Name);
    private (ProjectQuery Query, ProjectHosts Answer)? _found;

    public bool IsKnown => snapshot is not null;

    public string? Domain => snapshot?.ClusterDomain;

    /// <summary>Why the cluster could not be read.</summary>
    public string? Failure { get; init; }

    /// <summary>Asks all nodes. Only called if <see cref="KnowsPlacement"/>.</summary>
    public Func<ProjectQuery, (string LocalNodeId, List<ProjectHost> Hosts)>? Inventory { get; init; }

    public IReadOnlyList<Node> DataNodes { get; } =
        [.. (snapshot?.Nodes ?? []).Where(node => !node.Witness).OrderBy(node => node.Name, StringComparer.Ordinal)];

    /// <summary>Every node can keep a service on its nodes.</summary>
    public bool KnowsPlacement { get; } = snapshot?.Nodes.All(node => node.Features.Contains(ServiceOptions.PlacementFeature)) == true;

    /// <summary>Every node can keep clients' addresses.</summary>
    public bool KeepsClientAddresses { get; } = snapshot?.Nodes.All(ClientAddresses.IsSupportedBy) == true;

    /// <summary>Every node knows which services the catalog leaves out.</summary>
    public bool KnowsUnlisted { get; } = snapshot?.Nodes.All(node => node.Features.Contains(Catalog.Feature)) == true;

    /// <summary>The names of the instances that were registered through the Consul API.</summary>
    public IEnumerable<string> RegisteredNames => (snapshot?.Registrations ?? []).Select(registration => registration.Name);

    public IEnumerable<(string Network, Service Service)> Services =>
        from service in snapshot?.Services ?? []
        join network in snapshot?.Networks ?? [] on service.NetworkId equals network.Id
        select (network.Name, service);

    /// <summary>The <c>name:</c> of the cluster file that created an object; null: none did.</summary>
    public static string? SetOf(IReadOnlyDictionary<string, string> labels) => labels.GetValueOrDefault(ApplyRequest.SetLabel);

    public ProjectHosts Find(SourceApplication application) => Find(new ProjectQuery(application.Project ?? "",
        [.. application.Workloads.SelectMany(one => one.Mounts).Where(mount => mount.IsNamedVolume).Select(one => one.Source).Distinct()]));

    public ProjectHosts Find(ProjectQuery query)
    {
        if (_found is var (asked, answer) && asked.Project == query.Project && asked.Volumes!.SequenceEqual(query.Volumes!))
            return answer;
        var (local, hosts) = Inventory!(query);
        var active = DataNodes.Where(node => node.Availability != NodeAvailability.Drain).Select(node => node.Name);
        _found = (query, new ProjectHosts(DataNodes.OrderBy(node => node.Id != local).First().Name, hosts,
            [.. hosts.Where(host => host.DockerId is not null).Select(host => host.Node).Intersect(active)]));
        return _found.Value.Answer;
    }

    public Network? Network(string name) => _networks[name].FirstOrDefault();

    /// <summary>What a new network's subnet must not overlap, each with its description.</summary>
    public IEnumerable<(IPNetwork Subnet, string User)> UsedSubnets()
    {
        foreach (var network in snapshot?.Networks ?? [])
        {
            foreach (var subnet in network.Subnets())
                yield return (subnet, $"network '{network.Name}'");
        }
        foreach (var node in snapshot?.Nodes ?? [])
        {
            yield return (NetworkPrefix.Only(node.Address), $"the address of node '{node.Name}'");
            foreach (var route in node.SpecificRoutes())
                yield return (route, $"the route {route} on node '{node.Name}'");
            foreach (var server in node.NameServers)
                yield return (NetworkPrefix.Only(server), $"the name server {server} of node '{node.Name}'");
        }
    }
}
