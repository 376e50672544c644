using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.Planners;

/// <summary>
/// Finds a node's name servers that are in a network's subnet without being in the network. <c>network create</c> refuses such a subnet,
/// but a node may join or change its servers later. Pure.
/// </summary>
internal static class BypassedNameServers
{
    /// <param name="before">Returned if it has the same addresses, because plans compare lists by reference.</param>
    public static IReadOnlyList<IPAddress> Of(Snapshot snapshot, Network network, IReadOnlyList<IPAddress> servers,
        IReadOnlyList<IPAddress>? before)
    {
        IPAddress[] found = network.Internal ? [] :
        [
            // An internal network has no route to the outside, so its containers need one through their other networks.
            .. servers.Where(server => Contains(network, server)
                ? !IsServedBy(snapshot, network, server)
                : snapshot.Networks.Values.Any(other => other.Internal && Contains(other, server))),
        ];
        return before?.SequenceEqual(found) == true ? before : found;
    }

    /// <summary>Whether the name server is one of the network's containers or services.</summary>
    public static bool IsServedBy(Snapshot snapshot, Network network, IPAddress server) =>
        Contains(network, server) && MayServeDns(snapshot, network).Contains(server);

    private static bool Contains(Network network, IPAddress address) =>
        network.Subnets().Any(subnet => subnet.Contains(address));

    private static IEnumerable<IPAddress?> MayServeDns(Snapshot snapshot, Network network) =>
    [
        .. snapshot.EndpointsOf(network).Where(endpoint => endpoint.Kind == EndpointKind.Container)
            .SelectMany(endpoint => new[] { endpoint.Address4, endpoint.Address6 }),
        .. snapshot.ServicesOf(network)
            .Where(service => service.ForwardsEveryPort() || service.Ports.Any(port => port.Port == DnsPorts.Standard))
            .SelectMany(service => new[] { service.Vip4, service.Vip6 }),
    ];
}
