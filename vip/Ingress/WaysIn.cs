using System.Globalization;
using System.Net;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Balancers;
using OverlayNet.Vip.Balancers.Nft;

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// Published ports and those of floating VIPs as services of their own, reached by a port of the network's uplink: the balancer that serves
/// VIPs serves them too, with the same weights, drain and end of flows. Pure.
/// </summary>
internal static class WaysIn
{
    private static readonly byte[] Protocols = [VipPort.Tcp, VipPort.Udp];

    /// <summary>A network's ways in, for each protocol one network as the balancer is to see it.</summary>
    internal static IEnumerable<VipNetwork> Of(VipNetwork network) => Protocols.Select(protocol => network with
    {
        Id = $"{network.Id}/{protocol}",
        PublishedProtocol = protocol,
        Services = [.. network.Services.SelectMany(
            service => PortsOf(service).Where(port => port.Protocol == protocol).Select(port => Way(network, service, port)))],
    });

    /// <summary>Whether any port of a network leads in from outside.</summary>
    internal static bool Any(VipNetwork network) => network.Services.Any(service =>
        (service.Fronts.Count > 0 || service.Ports.Any(port => port.Published > 0)) && PortsOf(service).Any());

    /// <summary>By which ports of the uplink a service is reached here: with mode host only where a real server is.</summary>
    internal static IEnumerable<VipPort> PortsOf(VipService service) => service.Ports.Where(port => port.Published > 0)
        .Concat(service.Fronts.Select(front => new VipPort(front.Protocol, front.Port, front.Target, front.Inside)).Distinct())
        .Where(port => !port.PublishHostOnly || service.RealServers.Any(server => server.Local));

    /// <summary>Flows of a way in count for the service.</summary>
    internal static RealServerStatistics Owned(RealServerStatistics way) =>
        way with { NetworkId = Owner(way.NetworkId), ServiceId = Owner(way.ServiceId) };

    private static string Owner(string id) => id[..id.LastIndexOf('/')];

    private static VipService Way(VipNetwork network, VipService service, VipPort port) => new()
    {
        Id = string.Create(CultureInfo.InvariantCulture, $"{service.Id}/{port.Published}"),
        Name = service.Name,
        Addresses =
        [
            .. network.Subnet4 is null ? Array.Empty<IPAddress>() : [NftSchema.Of(port.Published, NfFamily.IPv4)],
            .. network.Subnet6 is null ? Array.Empty<IPAddress>() : [NftSchema.Of(port.Published, NfFamily.IPv6)],
        ],
        Ports = [new VipPort(port.Protocol, port.Published, port.Target)],
        // Clients come in by any node, and none knows what another remembers: affinity is by a hash that is the same on all.
        Scheduler = service.AffinitySeconds > 0 ? "mh" : service.Scheduler,
        OwnTurns = port.Published,
        DrainSeconds = service.DrainSeconds,
        RealServers = port.PublishHostOnly || port.PublishLocalOnly
            ? [.. service.RealServers.Where(server => server.Local)]
            : service.RealServers,
    };
}
