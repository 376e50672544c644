using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// Turns what comes in by a network's uplink into services of their own, in one view of the network for each <see cref="Entrance"/>. The
/// nft balancer serves them like VIPs, with the same weights and draining. Pure.
/// </summary>
internal static class IngressViews
{
    private static readonly byte[] Protocols = [VipPort.Tcp, VipPort.Udp];
    private static readonly AddressFamily[] Families = [AddressFamily.InterNetwork, AddressFamily.InterNetworkV6];

    /// <summary>The views of single ports are always there, so that they remove the tables of ports that have gone.</summary>
    /// <param name="uplink">The addresses at the network's end of the uplink.</param>
    internal static IEnumerable<VipNetwork> Of(VipNetwork network, IReadOnlyList<Publication> publications, IReadOnlyList<IPAddress> uplink)
    {
        var distinct = publications.Where(one => one.Inside != 0).DistinctBy(one => (one.Port.Protocol, one.Inside)).ToList();
        return
        [
            .. Protocols.Select(protocol =>
                View(new Entrance(protocol), distinct.Where(one => one.Port.Protocol == protocol && one.Port.Count == 1))),
            .. distinct.Where(one => one.Port.Count > 1)
                .Select(one => View(new Entrance(one.Port.Protocol, one.Inside, one.Port.Count), [one])),
            network with { Id = $"{network.Id}/{Entrance.Host.Name}", Entrance = Entrance.Host, Services = network.HostServices },
        ];

        VipNetwork View(Entrance entrance, IEnumerable<Publication> members) => network with
        {
            Id = $"{network.Id}/{entrance.Name}",
            Entrance = entrance with { Addresses = uplink },
            Services = [.. members.Select(one => ServiceOf(network, one))],
            OtherServices = network.Services,
        };
    }

    /// <summary>The id of the network or service that one in a view stands for.</summary>
    internal static string OwnerOf(string id) => id.LastIndexOf('/') is >= 0 and var end ? id[..end] : id;

    /// <summary>Flows of a view count for the service.</summary>
    internal static RealServerStatistics Owned(RealServerStatistics view) =>
        view with { NetworkId = OwnerOf(view.NetworkId), ServiceId = OwnerOf(view.ServiceId) };

    private static VipService ServiceOf(VipNetwork network, Publication publication)
    {
        var (service, port, inside) = (publication.Service, publication.Port, publication.Inside);
        return new VipService
        {
            Id = string.Create(CultureInfo.InvariantCulture, $"{service.Id}/{inside}"),
            Name = service.Name,
            Addresses =
            [
                .. new[] { network.Subnet4, network.Subnet6 }.OfType<IPNetwork>()
                    .Select(subnet => Entrance.KeyOf(inside, subnet.BaseAddress.AddressFamily)),
            ],
            Ports = [new VipPort(port.Protocol, inside, port.Target) { Count = port.Count }],
            // A range that keeps its numbers needs no entry for each port.
            AllPorts = port.Count > 1 && inside == port.Target,
            // Clients come in by any node, and none knows what another remembers: affinity is by a hash that is the same on all.
            Scheduler = service.AffinitySeconds > 0 ? "mh" : service.Scheduler,
            OwnTurns = inside,
            DrainSeconds = service.DrainSeconds,
            RealServers = publication.PrefersLocalBackends ? LocalFirst(service.RealServers)
                : publication.UsesOnlyLocalBackends ? [.. service.RealServers.Select(server => server.Local ? server : Unused(server))]
                : service.RealServers,
        };
    }

    /// <summary>The backends on other nodes serve only an address family that the local ones do not.</summary>
    private static IReadOnlyList<RealServer> LocalFirst(IReadOnlyList<RealServer> servers)
    {
        var served = Array.FindAll(Families, family => servers.Any(server => server.Local && Serves(server, family)));
        return served.Length == 0 ? servers : [.. servers.Select(server => server.Local ? server
            : Families.Except(served).Any(family => Serves(server, family)) ? server with { Skips = served[0] }
            : Unused(server))];

        static bool Serves(RealServer server, AddressFamily family) => server.AddressIn(family) is not null && server.WeightIn(family) > 0;
    }

    /// <summary>
    /// It stays listed for the connections that it has from before. One that drains keeps its deadline, but loses its UDP flows at once,
    /// as a failed one does.
    /// </summary>
    private static RealServer Unused(RealServer server) =>
        server.IsLeaving ? server with { Failed = true } : server with { Weight = 0, Standby = true };
}
