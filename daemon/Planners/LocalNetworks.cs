using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Planners;

/// <summary>Which networks a node builds.</summary>
public static class LocalNetworks
{
    /// <summary>Those with an endpoint on it: there it answers names, serves VIPs and checks health.</summary>
    public static IEnumerable<Network> Of(Snapshot snapshot, string nodeId) =>
        snapshot.Networks.Values.Where(network => snapshot.NodeEndpoint(nodeId, network.Id) is not null);

    /// <summary>Also those into which it only leads connections from outside: every node answers published ports, whatever runs
    /// there.</summary>
    public static IEnumerable<Network> WithIngress(Snapshot snapshot, string nodeId) =>
        snapshot.Networks.Values.Where(network => IsOn(snapshot, nodeId, network));

    /// <inheritdoc cref="WithIngress"/>
    public static bool IsOn(Snapshot snapshot, string nodeId, Network network) =>
        snapshot.NodeEndpoint(nodeId, network.Id) is not null
        || (!network.Internal && IngressNodes.IsOne(snapshot, nodeId)
            && (!network.Encrypted || NodeTunnel.Of(snapshot.Nodes[nodeId]) is not null)
            && snapshot.ServicesOf(network).Any(service => IsOnEveryNode(snapshot, service)));

    /// <summary>Whether clients outside reach any of a network's services by addresses of nodes.</summary>
    public static bool Publishes(Snapshot snapshot, Network network) =>
        !network.Internal && snapshot.ServicesOf(network).Any(service => IsPublished(snapshot, service));

    /// <summary>By a port of nodes, or behind a floating VIP.</summary>
    public static bool IsPublished(Snapshot snapshot, Service service) =>
        service.Ports.Any(port => port.Published != 0) || IsBehindFloatingVip(snapshot, service);

    /// <summary>Those that only nodes with a real server answer need nothing on the others, whose host refuses by itself.</summary>
    private static bool IsOnEveryNode(Snapshot snapshot, Service service) => service.EndpointMode == EndpointMode.Vip
        && (IsBehindFloatingVip(snapshot, service)
            || (service.PublishPolicy != PublishPolicy.Local
                && service.Ports.Any(port => port.Published != 0 && port.Mode == PublishMode.Ingress)));

    private static bool IsBehindFloatingVip(Snapshot snapshot, Service service) =>
        !snapshot.Vips.IsEmpty && snapshot.Vips.Values.Any(vip => vip.ServiceId == service.Id);
}
