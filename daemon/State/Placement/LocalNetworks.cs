using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Registry;

/// <summary>Which networks a node builds.</summary>
public static class LocalNetworks
{
    /// <summary>Those whose names it answers: where it has containers, or its host is a client.</summary>
    public static IEnumerable<Network> Of(Snapshot snapshot, string nodeId) =>
        snapshot.Networks.Values.Where(network => snapshot.NodeEndpoint(nodeId, network.Id) is not null
            || IsHostClient(snapshot, nodeId, network));

    /// <summary>All that it builds: every node also answers published ports, whatever runs there.</summary>
    public static IEnumerable<Network> WithIngress(Snapshot snapshot, string nodeId) =>
        snapshot.Networks.Values.Where(network => Builds(snapshot, nodeId, network));

    /// <summary>Whether the node has the network, and so may have clients of its services.</summary>
    public static bool Builds(Snapshot snapshot, string nodeId, Network network) =>
        (IsOn(snapshot, nodeId, network) || IsHostClient(snapshot, nodeId, network))
        && !PolicyAccess.Excludes(network, snapshot.Nodes.GetValueOrDefault(nodeId))
        && (network.Subnet4 is not null || snapshot.Nodes.GetValueOrDefault(nodeId)?.LacksIPv6() != true);

    /// <summary>Whether the host's processes reach the network's addresses. The host tells networks apart by address only.</summary>
    public static bool HasHostAccess(Snapshot snapshot, string nodeId, Network network)
    {
        if (NodeAddressClashes.In(snapshot, network) is not null)
            return false;
        var node = snapshot.Nodes.GetValueOrDefault(nodeId);
        var rivals = Overlapping(snapshot, network);
        if (node is not null && HostAccess.Lists(node, network))
        {
            var earlier = HostAccess.SettingOf(node)!.TakeWhile(name => name != network.Name);
            return !rivals.Any(other => earlier.Contains(other.Name));
        }
        // Without a container here, nobody has asked for a subnet that would hide one of the host's own.
        return !network.Internal && (snapshot.NodeEndpoint(nodeId, network.Id) is not null
            || (node is not null && HostAccess.Covers(node, network)
                && !node.SpecificRoutes().Any(route => Overlaps(network, route))))
            && rivals.All(other => other.Superseded && !network.Superseded && (node is null || !HostAccess.Lists(node, other)));
    }

    /// <summary>Whether the host's route to the network's addresses leads into another network.</summary>
    public static bool IsHiddenFromHost(Snapshot snapshot, string nodeId, Network network) =>
        snapshot.Nodes.TryGetValue(nodeId, out var node)
        && (network.Superseded || HostAccess.SettingOf(node)?.Any(name => name != HostAccess.All) == true)
        && Overlapping(snapshot, network).Any(other => HasHostAccess(snapshot, nodeId, other));

    /// <summary>Whether some node's host may be a client, so that the nodes with containers have to forward its traffic.</summary>
    public static bool HasHostClients(Snapshot snapshot, Network network) =>
        snapshot.Nodes.Values.Any(node => HostAccess.Covers(node, network));

    /// <summary>Whether the node has containers in the network, answers its published ports, or may carry its egress.</summary>
    public static bool IsOn(Snapshot snapshot, string nodeId, Network network) =>
        snapshot.NodeEndpoint(nodeId, network.Id) is not null
        || (!network.Internal && IngressNodes.IsOne(snapshot, nodeId)
            && (!network.Encrypted || NodeTunnel.Of(snapshot.Nodes[nodeId]) is not null)
            && (snapshot.ServicesOf(network).Any(service => IsOnEveryNode(snapshot, service))
                || snapshot.EgressOf(network.Id).Exists(one => one.Vip.PriorityOf(snapshot.Nodes[nodeId]) > 0)));

    /// <summary>Whether clients outside reach any of a network's services by addresses of nodes.</summary>
    public static bool Publishes(Snapshot snapshot, Network network) =>
        !network.Internal && snapshot.ServicesOf(network).Any(service => IsPublished(snapshot, service));

    /// <summary>By a port of nodes, now or formerly, or behind a floating VIP.</summary>
    public static bool IsPublished(Snapshot snapshot, Service service) =>
        service.PublishedReach() is not null || IsBehindFloatingVip(snapshot, service);

    /// <summary>An empty network has nothing to reach, and is not built.</summary>
    private static bool IsHostClient(Snapshot snapshot, string nodeId, Network network) =>
        snapshot.Nodes.TryGetValue(nodeId, out var node) && HostAccess.Covers(node, network)
        && (!network.Encrypted || NodeTunnel.Of(node) is not null)
        && (snapshot.ServicesOf(network).Any() || snapshot.EndpointsOf(network).Any()) && HasHostAccess(snapshot, nodeId, network);

    private static IEnumerable<Network> Overlapping(Snapshot snapshot, Network network) =>
        network.Subnets().SelectMany(snapshot.NetworksOverlapping).Where(other => other.Id != network.Id);

    private static bool Overlaps(Network network, IPNetwork prefix) =>
        (network.Subnet4 is { } four && Prefixes.Overlap(four, prefix)) || (network.Subnet6 is { } six && Prefixes.Overlap(six, prefix));

    /// <summary>Those that only nodes with a real server answer need nothing on the others, whose host refuses by itself.</summary>
    private static bool IsOnEveryNode(Snapshot snapshot, Service service) => service.PublishedReach() == PublishMode.Ingress
        || (service.EndpointMode == EndpointMode.Vip && IsBehindFloatingVip(snapshot, service));

    private static bool IsBehindFloatingVip(Snapshot snapshot, Service service) =>
        !snapshot.Vips.IsEmpty && snapshot.VipsForwardingTo(service.Id).Any();
}
