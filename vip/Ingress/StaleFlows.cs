using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// UDP flows that were there before their port was published: connection tracking would leave them untranslated for as long as the sender
/// goes on, as only the first packet of a flow is looked at.
/// </summary>
internal static class StaleFlows
{
    /// <param name="host">Where they are tracked.</param>
    /// <param name="inside">Where the ports lead to; flows that go there are right.</param>
    /// <param name="ports">UDP ports published a moment ago.</param>
    /// <param name="fronts">The same of floating addresses.</param>
    internal static void Forget(NetworkNamespace host, IPAddress inside, HashSet<ushort> ports, HashSet<(IPAddress, ushort)> fronts)
    {
        if (ports.Count + fronts.Count == 0)
            return;
        using var route = NetlinkSocket.Open(NetlinkProtocol.Route, host);
        var own = new RouteAddresses(route).Dump().Select(address => address.Address).ToHashSet();
        using var conntrack = Conntrack.Open(host);
        conntrack.Delete([.. conntrack.List(IngressTables.FamilyOf(inside)).Where(flow => flow.Original.Protocol == VipPort.Udp
            && (ports.Contains(flow.Original.DestinationPort)
                || fronts.Contains((flow.Original.Destination, flow.Original.DestinationPort)))
            && own.Contains(flow.Original.Destination) && !flow.Reply.Source.Equals(inside))]);
    }
}
