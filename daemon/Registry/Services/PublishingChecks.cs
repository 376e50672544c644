using OverlayNet.Contracts;
using OverlayNet.Vip;
using OverlayNet.Vip.Ingress;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.Registry;

/// <summary>Refuses combinations of published ports and floating VIP ports in which one of them would never answer.</summary>
internal static class PublishingChecks
{
    /// <param name="services">All of the networks concerned, as they will be.</param>
    /// <param name="vips">All, as they will be.</param>
    /// <exception cref="RegistryException">Names the port.</exception>
    public static void Check(IReadOnlyList<Service> services, IReadOnlyList<FloatingVip> vips)
    {
        CheckAddresses(services, vips);
        foreach (var network in services.GroupBy(service => service.NetworkId))
            CheckRoom(network, vips);
    }

    /// <summary>Ports with the same numbers on different addresses need other numbers inside a node.</summary>
    private static void CheckRoom(IEnumerable<Service> services, IReadOnlyList<FloatingVip> vips)
    {
        var floating = vips.SelectMany(vip => vip.Ports, (vip, port) => (Id: port.ServiceId ?? vip.ServiceId, Port: port.AsServicePort()))
            .ToLookup(entry => entry.Id, entry => entry.Port);
        var ports = services.SelectMany(service => service.Ports.Where(port => port.Published != 0).Concat(floating[service.Id])
            .DistinctBy(port => (port.Protocol, port.Published, port.Target, port.Count))).ToList();
        if (!ports.Exists(port => port.Count > 1))
            return;
        var numbers = UplinkPorts.Assign(ports.ConvertAll(port => new VipPort(port.Protocol == PortProtocol.Tcp ? VipPort.Tcp : VipPort.Udp,
            (ushort)port.Port, (ushort)port.Target, (ushort)port.Published)
        { Count = port.Count }));
        if (Array.IndexOf(numbers, (ushort)0) is >= 0 and var index)
            throw Refuse.Conflict("no-room-for-ports", "ports", ports[index].Mapping(),
                "the network publishes the same port numbers on another address, and has no free block of this size to tell them apart",
                "make one of the ranges smaller, or move one of the services to another network");
    }

    /// <summary>A floating VIP's own ports come first on its addresses.</summary>
    private static void CheckAddresses(IEnumerable<Service> services, IEnumerable<FloatingVip> vips)
    {
        var clashes =
            from service in services
            from port in service.Ports
            where port.On is not null
            from vip in vips
            where vip.AllAddresses.Any(address => PortText.ScopeOf(VirtualAddress.Parse(address).Address) == port.On)
                && vip.Ports.Any(own => port.Overlaps(own.AsServicePort()))
            select Refuse.Conflict("port-taken", "ports", port.Mapping(),
                $"service '{service.Name}' and floating VIP '{vip.Name}' would both have this port on the floating VIP's address",
                "use another port for one of them");
        if (clashes.FirstOrDefault() is { } clash)
            throw clash;
    }
}
