using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Planners;

/// <summary>From a node's state to the networks that it is to have. Pure.</summary>
public static class OverlayPlanner
{
    /// <param name="last">The plan before, from an input with the same facts: what stays the same is not planned again.</param>
    public static OverlayConfig Plan(PlanInput input, (PlanInput Input, OverlayConfig Plan)? last = null)
    {
        var (snapshot, node) = (input.Snapshot, input.Node);
        var ingress = new Lazy<IReadOnlyDictionary<string, IngressNode>>(() => IngressNodes.Of(snapshot));
        var containers = input.Containers();
        var vteps = new Vteps(snapshot.ClusterId, snapshot.Nodes.Values);
        var planned = last?.Plan.Networks.ToDictionary(network => network.Netns);
        // Null: more than endpoints may have changed.
        var changes = last is null ? null : snapshot.EndpointChangesSince(last.Value.Input.Snapshot);
        var sameRemotes = changes is not null
            && changes.All(change => change.Versions.All(endpoint => endpoint.NodeId == node.NodeId) || KeepsItsPlace(change));
        var config = Plan(snapshot, node, TunnelPlanner.Unchanged(last?.Plan.Tunnel, TunnelPlanner.Plan(snapshot, node)), network =>
            planned?.GetValueOrDefault(ObjectNames.Netns(node.NodeId, network)) is var old && old is not null
                && input.IsSame(last!.Value.Input, network)
                ? old
                : PlanNetwork(input, network, containers[network.Id], vteps, ingress, sameRemotes ? old : null,
                    changes is null ? null : old));
        // Only endpoints have changed, which matters to the ranges only if one of them is a name server.
        var sameRanges = changes?.SelectMany(change => change.Versions)
            .Any(endpoint => node.NameServers.Any(server => server.Equals(endpoint.Address4) || server.Equals(endpoint.Address6))) == false;
        return config with
        {
            Cluster = changes is null ? MembersOf(snapshot, node) : last!.Value.Plan.Cluster,
            TunnelOnly = sameRanges ? last!.Value.Plan.TunnelOnly : TunnelOnlyPlanner.Plan(snapshot, node),
        };
    }

    /// <summary>Most changes are of an endpoint's state or weight, which do not alter the route to it.</summary>
    private static bool KeepsItsPlace(EndpointChange change) => change is ({ } was, { } now)
        && (was.NodeId, was.NetworkId, was.Mac) == (now.NodeId, now.NetworkId, now.Mac)
        && Equals(was.Address4, now.Address4) && Equals(was.Address6, now.Address6) && was.Served().SequenceEqual(now.Served());

    private static ClusterMembers MembersOf(Snapshot snapshot, NodeFacts node) =>
        new(snapshot.DataNodes.Where(other => other.Id != node.NodeId).Select(other => other.Address).ToHashSet());

    private static OverlayConfig Plan(Snapshot snapshot, NodeFacts node, TunnelConfig? tunnel, Func<Network, OverlayNetwork> plan) => new()
    {
        RestrictsInheritedForwarding = node.RestrictsInheritedForwarding,
        FiltersAddresses = node.FiltersAddresses,
        HasReturnPath = node.HasReturnPath,
        HostUsesIPv6 = node.HostUsesIPv6,
        ClusterId = snapshot.ClusterId,
        NodeId = node.NodeId,
        NodeShortId = ObjectNames.ShortId(node.NodeId),
        UnderlayAddress = node.LocalAddress ?? node.UnderlayAddress,
        UnderlayMtu = node.UnderlayMtu,
        VxlanPort = node.VxlanPort,
        Tunnel = tunnel,
        ResolverAddresses = node.ResolverAddresses,
        Networks =
        [
            .. LocalNetworks.WithIngress(snapshot, node.NodeId).OrderBy(network => network.Vni).Select(plan),
        ],
    };

    /// <summary>
    /// <paramref name="next"/> plus what only <paramref name="previous"/> has: the state to pass through while names and
    /// balancers may still point at what is going away. <paramref name="next"/> itself when nothing goes.
    /// </summary>
    public static OverlayConfig Union(OverlayConfig previous, OverlayConfig next)
    {
        var after = next.Networks.ToDictionary(network => network.Netns);
        var going = previous.Networks.ToDictionary(old => old.Netns, old =>
            after.TryGetValue(old.Netns, out var network) && !ReferenceEquals(old.Remotes, network.Remotes)
                ? old.Remotes.ExceptBy(network.Remotes.Select(remote => remote.Mac), remote => remote.Mac).ToList()
                : []);
        if (going.All(entry => after.ContainsKey(entry.Key) && entry.Value.Count == 0))
            return next;
        return next with
        {
            Tunnel = next.Tunnel ?? previous.Tunnel,
            Networks =
            [
                .. next.Networks.Select(network => going.GetValueOrDefault(network.Netns) is { Count: > 0 } remotes
                    ? network with { Remotes = [.. network.Remotes, .. remotes] }
                    : network),
                .. previous.Networks.Where(old => !after.ContainsKey(old.Netns)),
            ],
        };
    }

    private static readonly Dictionary<string, IngressNode> NoIngress = [];
    private static readonly MacAddress VipMac = MacAddress.Parse(ObjectNames.VipMac);

    /// <summary>The network's namespace answers for every service VIP, so that a container is served before it has rules of its
    /// own.</summary>
    private static List<ExtraNeighbour> Vips(Snapshot snapshot, Network network) =>
    [
        .. snapshot.OrderedServicesOf(network).SelectMany(service => new[] { service.Vip4, service.Vip6 }).OfType<IPAddress>()
            .Select(address => new ExtraNeighbour(address, VipMac)),
    ];

    /// <summary>Whether <paramref name="next"/> has a network, an endpoint or a way to one that <paramref name="previous"/> has
    /// not.</summary>
    public static bool Adds(OverlayConfig previous, OverlayConfig next)
    {
        var before = previous.Networks.ToDictionary(network => network.Netns);
        return next.Networks.Any(network => !before.TryGetValue(network.Netns, out var old)
            || (!ReferenceEquals(old, network)
                && (network.Endpoints.ExceptBy(old.Endpoints.Select(endpoint => endpoint.Id), endpoint => endpoint.Id).Any()
                    || (!ReferenceEquals(old.Remotes, network.Remotes) && network.Remotes.ExceptBy(
                        old.Remotes.Select(remote => (remote.Mac, remote.Vtep)), remote => (remote.Mac, remote.Vtep)).Any()))));
    }

    /// <param name="sameElsewhere">A plan of the network since which no endpoint of another node has come, gone or moved.</param>
    /// <param name="sameServices">A plan of the network since which no service has changed.</param>
    private static OverlayNetwork PlanNetwork(
        PlanInput input, Network network, IEnumerable<Endpoint> containers, Vteps all,
        Lazy<IReadOnlyDictionary<string, IngressNode>> ingressNodes, OverlayNetwork? sameElsewhere, OverlayNetwork? sameServices)
    {
        var (snapshot, node) = (input.Snapshot, input.Node);
        // Null where it only leads connections into the network.
        var own = snapshot.NodeEndpoint(node.NodeId, network.Id);
        var hasHostClients = ForwardsHosts(node.NodeId) && LocalNetworks.HasHostClients(snapshot, network);
        var hostAccess = LocalNetworks.HasHostAccess(snapshot, node.NodeId, network);
        var egress = new EgressPlanner(snapshot, network, node.NodeId);
        var ingress = IngressNodes.IsOne(snapshot, node.NodeId)
            && (hasHostClients || egress.HasRules || LocalNetworks.Publishes(snapshot, network))
            ? ingressNodes.Value
            : NoIngress;
        var published = ingress.Count == 0
            ? []
            : snapshot.ServicesOf(network).Where(service => LocalNetworks.IsPublished(snapshot, service)).Select(service => service.Id)
                .ToHashSet();
        var endpoints = snapshot.EndpointsOf(network).OrderBy(endpoint => endpoint.Id, StringComparer.Ordinal);
        var vteps = new Dictionary<string, IPAddress>();
        var mtu = NetworkMtu.Of(snapshot, network, node.UnderlayAddress, node.UnderlayMtu);
        return new OverlayNetwork
        {
            Name = network.Name,
            Netns = ObjectNames.Netns(node.NodeId, network),
            Vni = network.Vni,
            Subnet4 = network.Subnet4,
            Subnet6 = network.Subnet6,
            Gateway4 = network.Gateway4,
            Gateway6 = network.Gateway6,
            GatewayMac = MacAddress.Parse(network.GatewayMac),
            Node = own is null
                ? null
                : new NodeEndpoint { Address4 = own.Address4, Address6 = own.Address6, Mac = MacAddress.Parse(own.Mac) },
            Ingress = IngressOf(node.NodeId),
            Egress = egress.Plan(IngressOf),
            Exits = sameServices?.Exits ?? egress.Exits(),
            FloodedVteps = network.Multicast ? FloodedVteps() : null,
            VipMac = own is null ? null : VipMac,
            ExtraNeighbours = own is null ? [] : sameServices?.VipMac is not null ? sameServices.ExtraNeighbours : Vips(snapshot, network),
            Mtu = mtu,
            PathMtu = NetworkMtu.PathOf(snapshot, network, node.UnderlayAddress, node.UnderlayMtu) is var path && path < mtu ? path : null,
            Internal = network.Internal,
            Encrypted = network.Encrypted,
            TunnelUsesIPv4 = network.Encrypted && all.TunnelUsesIPv4,
            PeerLinks = PeerPlanner.Links(snapshot, node, network),
            HostAccess = hostAccess,
            Bypassed = BypassedNameServers.Of(snapshot, network, node.NameServers, sameServices?.Bypassed),
            PublishesContainerPorts = containers.Any(endpoint => HostPortPlanner.Publishes(network, endpoint)),
            Policy = PolicyPlanner.Plan(snapshot, network, node.NodeId),
            Blocked = input.Reused.ByNetwork.GetValueOrDefault(network.Id),
            Endpoints =
            [
                .. containers
                    .Select(endpoint => new LocalEndpoint
                    {
                        Id = endpoint.Id,
                        HostInterface = ObjectNames.HostVeth(endpoint),
                        Netns = endpoint.Netns,
                        NetnsIdentity = endpoint.NetnsIdentity,
                        Interface = endpoint.Interface,
                        RuntimeConfigured = RuntimeLabels.IsConfiguredByRuntime(endpoint),
                        HandOver = RuntimeLabels.IsConfiguredByRuntime(endpoint) && endpoint.State == EndpointState.Starting
                            ? ObjectNames.HandOver(endpoint)
                            : null,
                        Mac = MacAddress.Parse(endpoint.Mac),
                        Address4 = endpoint.Address4,
                        Address6 = endpoint.Address6,
                    }),
            ],
            Remotes = sameElsewhere is not null && (sameElsewhere.Node is null) == (own is null) ? sameElsewhere.Remotes :
            [
                .. endpoints
                    .Where(endpoint => endpoint.NodeId != node.NodeId
                        && snapshot.Nodes.ContainsKey(endpoint.NodeId) && (own is not null || By(endpoint) is not null))
                    .Select(endpoint => new RemoteEndpoint
                    {
                        Mac = MacAddress.Parse(endpoint.Mac),
                        Vtep = Vtep(endpoint.NodeId),
                        Addresses = [.. new Backend(endpoint, snapshot.Nodes[endpoint.NodeId]).Addresses],
                        By4 = endpoint.Address4 is null ? null : By(endpoint)?.Address4,
                        By6 = endpoint.Address6 is null ? null : By(endpoint)?.Address6,
                    }),
                .. ingress.Where(other => other.Key != node.NodeId).OrderBy(other => other.Key, StringComparer.Ordinal)
                    .Select(other => new RemoteEndpoint
                    {
                        Mac = other.Value.Mac,
                        Vtep = Vtep(other.Key),
                        Addresses = [.. new[] { network.Subnet4 is null ? null : other.Value.Address4,
                            network.Subnet6 is null ? null : other.Value.Address6 }.OfType<IPAddress>()],
                    }),
            ],
        };

        NodeEndpoint? IngressOf(string nodeId) => !ingress.TryGetValue(nodeId, out var link) ? null : new NodeEndpoint
        {
            Address4 = network.Subnet4 is null ? null : link.Address4,
            Address6 = network.Subnet6 is null ? null : link.Address6,
            Mac = link.Mac,
        };

        // The same list while it is equal, so that the network need not be compared.
        IReadOnlyList<IPAddress> FloodedVteps()
        {
            var flooded = endpoints.Where(endpoint => endpoint.Kind == EndpointKind.Node && endpoint.NodeId != node.NodeId
                && snapshot.Nodes.ContainsKey(endpoint.NodeId)).Select(endpoint => Vtep(endpoint.NodeId)).Distinct().ToList();
            return sameServices?.FloodedVteps is { } old && old.SequenceEqual(flooded) ? old : flooded;
        }

        IPAddress Vtep(string nodeId) => vteps.GetValueOrDefault(nodeId) ?? (vteps[nodeId] = all.Of(network, snapshot.Nodes[nodeId]));

        // The host's connections take the same route as published ports, so they outlive the node's own address in the subnet.
        IngressNode? By(Endpoint endpoint) =>
            (hasHostClients && hostAccess && endpoint.Kind == EndpointKind.Container && ForwardsHosts(endpoint.NodeId))
            || (published.Count > 0 && endpoint.Served().Any(published.Contains))
                ? ingress.GetValueOrDefault(endpoint.NodeId)
                : null;

        bool ForwardsHosts(string nodeId) => snapshot.Nodes.TryGetValue(nodeId, out var other) && HostAccess.SettingOf(other) is not null;
    }
}
