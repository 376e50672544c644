using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>What the cluster has already, so that an import neither takes it over nor collides with it.</summary>
/// <param name="snapshot">Null: the cluster could not be read, and counts as empty.</param>
internal sealed class ExistingCluster(RegistrySnapshot? snapshot)
{
    private readonly ILookup<string, Network> _networks = (snapshot?.Networks ?? []).ToLookup(network => network.Name);

    public bool IsKnown => snapshot is not null;

    public string? Domain => snapshot?.ClusterDomain;

    /// <summary>Why the cluster could not be read.</summary>
    public string? Failure { get; init; }

    public IEnumerable<(string Network, Service Service)> Services =>
        from service in snapshot?.Services ?? []
        join network in snapshot?.Networks ?? [] on service.NetworkId equals network.Id
        select (network.Name, service);

    /// <summary>The <c>name:</c> of the cluster file that created an object; null: none did.</summary>
    public static string? SetOf(IReadOnlyDictionary<string, string> labels) => labels.GetValueOrDefault(ApplyRequest.SetLabel);

    public Network? Network(string name) => _networks[name].FirstOrDefault();

    /// <summary>What a new network's subnet must not overlap, each with its description.</summary>
    public IEnumerable<(IPNetwork Subnet, string User)> UsedSubnets()
    {
        foreach (var network in snapshot?.Networks ?? [])
        {
            foreach (var subnet in new[] { network.Subnet4, network.Subnet6 }.OfType<IPNetwork>())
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
