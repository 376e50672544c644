using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Which nodes and containers can follow a network's egress rules. Pure.</summary>
internal static class EgressRules
{
    public static List<(FloatingVip Vip, EgressRule Rule)> EgressOf(this Snapshot snapshot, string networkId) => snapshot.Vips.IsEmpty ? []
        : [.. EgressRule.Of(snapshot.VipsWithEgressOf(networkId).OrderBy(vip => vip.Id, StringComparer.Ordinal), networkId)];

    /// <exception cref="RegistryException">409: the node would send selected traffic from its own address.</exception>
    public static void Require(Snapshot snapshot, Node node, Network network)
    {
        if (!node.Features.Contains(EgressRule.Feature) && snapshot.EgressOf(network.Id) is [_, ..])
            throw Refuse.Conflict("node-too-old", "network", network.Name,
                $"node '{node.Name}' runs an earlier release, which would ignore the network's egress rules", "upgrade that node first");
    }

    /// <summary>
    /// Any network of a container that is not internal may get its default route, so each has to select it for the same destinations.
    /// </summary>
    /// <param name="container">The container's endpoints.</param>
    /// <param name="rulesOf">By a network's id.</param>
    /// <exception cref="RegistryException">409: selected traffic could leave from another address.</exception>
    public static void RequireNoBypass(Snapshot snapshot, IEnumerable<Endpoint> container,
        Func<string, IEnumerable<(FloatingVip Vip, EgressRule Rule)>> rulesOf)
    {
        var links = container.Where(endpoint => !snapshot.Networks[endpoint.NetworkId].Internal).Select(endpoint =>
            (Endpoint: endpoint, Selected: rulesOf(endpoint.NetworkId).Where(one => one.Rule.Selects(GroupsOf(snapshot, endpoint)))
                .Select(one => (one.Vip.Name, one.Rule.To)).ToList())).ToList();
        foreach (var (endpoint, selected) in links)
        {
            foreach (var (vip, to) in selected)
            {
                RegistryException Bypass(string route, string remedy) => Refuse.Conflict("egress-bypass", "container", endpoint.Name,
                    $"its traffic to {to} must leave from floating VIP '{vip}', but could leave through {route}", remedy);
                if (links.Select(link => link.Endpoint.Labels.GetValueOrDefault(EgressRule.OtherRouteLabel)).Max() is { } other)
                    throw Bypass(other, "take that link away from the container, and publish its ports with a service");
                if (links.Find(link => !link.Selected.Contains((vip, to))).Endpoint is { NetworkId: var id })
                    throw Bypass($"network '{snapshot.Networks[id].Name}'",
                        "give both networks the rule, as in 'egress add --network A --network B', or use an --internal network");
            }
        }
    }

    /// <summary>The same for a container of this node that is being attached.</summary>
    public static void RequireNoBypass(Snapshot snapshot, IEnumerable<Endpoint> container) =>
        RequireNoBypass(snapshot, container, snapshot.EgressOf);

    private static string[] GroupsOf(Snapshot snapshot, Endpoint endpoint) =>
        PolicyParties.GroupsOf(endpoint, id => snapshot.Services.GetValueOrDefault(id)?.Name);
}
