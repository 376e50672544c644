using OverlayNet.Contracts;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.Registry;

/// <summary>A floating VIP's own ports come first on its addresses, so a port that is published only there would never answer.</summary>
internal static class FloatingPortClashes
{
    /// <exception cref="RegistryException">A service has a floating VIP's port on exactly its address.</exception>
    public static void Check(IEnumerable<Service> services, IEnumerable<FloatingVip> vips)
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
