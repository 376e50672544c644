using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Planners;

/// <summary>From a network's egress rules to what this node does for them. Pure.</summary>
internal sealed class EgressPlanner(Snapshot snapshot, Network network, string nodeId)
{
    private readonly List<(FloatingVip Vip, EgressRule Rule)> _rules = snapshot.EgressOf(network.Id);

    public bool HasRules => _rules is not [];

    /// <param name="ingressOf">By a node's id; null: it has no such link.</param>
    /// <returns>Null: the network has no rules.</returns>
    public EgressConfig? Plan(Func<string, NodeEndpoint?> ingressOf)
    {
        if (!HasRules)
            return null;
        var parties = snapshot.PartiesOf(network);
        var local = parties.Containers.Where(one => one.Endpoint.NodeId == nodeId).ToList();
        // A rule for the whole network needs no labels, so it does not wait for them.
        var all = snapshot.EndpointsOf(network).Where(one => one.NodeId == nodeId && one.Kind == EndpointKind.Container);
        List<EgressSenders> senders =
        [
            .. from one in _rules
               group one by one.Rule.From into same
               let members = same.Key == PolicyNames.Any ? all
                   : local.Where(one => one.Party.Names.Contains(same.Key)).Select(one => one.Endpoint)
               select new EgressSenders([.. members.Select(one => MacAddress.Parse(one.Mac))], Destinations(same, isCarried: true),
                   Destinations(same, isCarried: false)),
        ];
        var known = local.Select(one => one.Endpoint).Append(snapshot.NodeEndpoint(nodeId, network.Id)).OfType<Endpoint>();
        return new(senders, [.. known.Select(one => MacAddress.Parse(one.Mac))], [.. parties.Outside.Cluster, .. PeerLink.Ranges],
        [
            .. _rules.GroupBy(one => one.Vip).Select(same => new EgressRoute(Destinations(same, isCarried: true),
                snapshot.VipHolders.GetValueOrDefault(same.Key.LeaseSet)?.NodeId is { } holder ? ingressOf(holder) : null)),
        ]);
    }

    public IReadOnlyList<EgressExit> Exits() => !HasRules || snapshot.Nodes.GetValueOrDefault(nodeId) is not { } node ? [] :
    [
        .. from one in _rules
           where one.Vip.PriorityOf(node) > 0
           group one by one.Vip into same
           let addresses = new[] { AddressFamily.InterNetwork, AddressFamily.InterNetworkV6 }
               .Select(family => EgressRule.SourceOf(same.Key, family)).OfType<IPAddress>()
           select new EgressExit([.. addresses], same.Key.InterfaceOn(node), Destinations(same, isCarried: true)),
    ];

    /// <param name="isCarried">Those in a family of which the floating VIP has an address, or else the others.</param>
    private List<IPNetwork> Destinations(IEnumerable<(FloatingVip Vip, EgressRule Rule)> rules, bool isCarried) =>
    [
        .. (from one in rules
            from family in network.Subnets().Select(subnet => subnet.BaseAddress.AddressFamily)
            where EgressRule.SourceOf(one.Vip, family) is not null == isCarried
            from range in one.Rule.Destinations()
            where range.BaseAddress.AddressFamily == family
            select range).Distinct(),
    ];
}
