using System.Collections;
using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Vip.Ingress;

/// <summary>Ports of a service that clients outside the network reach: published on the nodes, or on a floating VIP.</summary>
internal sealed record Publication(VipService Service, VipPort Port, bool IsFloating)
{
    /// <summary>The first of its ports on the uplink; 0: there was no room.</summary>
    internal ushort Inside { get; init; }

    internal bool UsesOnlyLocalBackends => Port.PublishHostOnly || Port.PublishLocalOnly;
}

/// <summary>Lists what a network publishes on this node, and gives each port its number on the uplink. Pure.</summary>
internal static class Publications
{
    internal static bool Any(VipNetwork network) => network.Services.Any(service =>
        (service.Fronts.Count > 0 || service.Ports.Any(port => port.Published > 0)) && Of(service).Any());

    /// <summary>
    /// A port keeps its published number on the uplink, so that the operator's firewall rules match it. If another address of the host
    /// has that number for something else, it takes its target's number, or else the highest that is free.
    /// </summary>
    internal static List<Publication> Of(VipNetwork network)
    {
        var all = network.Services.SelectMany(Of).ToList();
        if (all.Count == 0)
            return all;
        var (tcp, udp) = (new BitArray(ushort.MaxValue + 1), new BitArray(ushort.MaxValue + 1));
        var groups = all.OrderBy(one => one.IsFloating).ThenBy(one => one.Port.On is not null)
            .GroupBy(one =>
                (one.Service.Id, one.Port.Protocol, one.Port.Published, one.Port.Target, one.Port.Count, one.UsesOnlyLocalBackends))
            .Select(same => (Members: same.ToList(), Inside: Take(same.First().Port, same.Key.Published))).ToList();
        return
        [
            .. from same in groups
               let port = same.Members[0].Port
               let inside = same.Inside ?? Take(port, port.Target) ?? Take(port, HighestFree(port)) ?? 0
               from one in same.Members
               select one with { Inside = inside },
        ];

        ushort? Take(VipPort port, int first)
        {
            var taken = port.Protocol == VipPort.Tcp ? tcp : udp;
            if (first == 0 || Enumerable.Range(first, port.Count).Any(number => taken[number]))
                return null;
            for (var number = first; number < first + port.Count; number++)
                taken[number] = true;
            return (ushort)first;
        }

        int HighestFree(VipPort port)
        {
            var (taken, free) = (port.Protocol == VipPort.Tcp ? tcp : udp, 0);
            for (int number = ushort.MaxValue; number > 0; number--)
            {
                free = taken[number] ? 0 : free + 1;
                if (free == port.Count)
                    return number;
            }
            return 0;
        }
    }

    /// <summary>In mode host, only where the service has a backend.</summary>
    private static IEnumerable<Publication> Of(VipService service) => service.Ports
        .Where(port => port.Published > 0 && (!port.PublishHostOnly || service.RealServers.Any(server => server.Local)))
        .Select(port => new Publication(service, port, IsFloating: false))
        .Concat(service.Fronts.Select(front => new Publication(service, new VipPort(front.Protocol, front.Port, front.Target, front.Port)
        {
            Count = front.Count,
            On = new IPNetwork(front.Address, front.Address.AddressFamily == AddressFamily.InterNetwork ? 32 : 128),
        }, IsFloating: true)));
}
