using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>Makes a network's links to other clusters as desired.</summary>
/// <param name="tunnel">The tunnel's namespace; null: there is none, and so no link.</param>
internal sealed class PeerLinkReconciler(Reconciliation report, OverlayNetwork network, NetworkNamespace netns, NetworkNamespace? tunnel)
{
    internal void Run()
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        var links = new RouteLinks(socket);
        var present = links.Dump().FindAll(link => link.Name.StartsWith(PeerLink.Prefix, StringComparison.Ordinal));
        if (present.Count + network.PeerLinks.Count == 0)
            return;
        foreach (var link in present.Where(link => tunnel is null || link.LinkNetnsId != links.NetnsId(tunnel)
            || !network.PeerLinks.Any(wanted => wanted.Name == link.Name && wanted.Port == link.Vxlan?.Port)))
            report.Repair(network.Name, $"delete link {link.Name}", () => links.Delete(link.Index));
        if (!PeerFirewall.Links(report, network, netns) || tunnel is null)
            return;
        foreach (var wanted in network.PeerLinks)
        {
            if (links.Get(wanted.Name) is not null || report.Repair(network.Name, $"add vxlan {wanted.Name}", () => Add(wanted)))
                Repair(socket, links.Require(wanted.Name), wanted);
        }
    }

    private void Add(PeerLink wanted)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, tunnel!);
        new RouteLinks(socket).Add(new VxlanSpec
        {
            Name = wanted.Name,
            NetnsFd = netns.Fd,
            Options = new VxlanOptions
            {
                Vni = network.Vni,
                Port = wanted.Port,
                Local = IPAddress.IPv6Any,
                UdpZeroChecksum6Tx = true,
                UdpZeroChecksum6Rx = true,
            },
        });
    }

    private void Repair(NetlinkSocket socket, Link link, PeerLink wanted)
    {
        // A smaller link would lose its IPv6 addresses. The route's MTU and the MSS of TCP can go lower.
        var mtu = Math.Max(wanted.Mtu, OverlayMtu.MinIPv6);
        report.Send(network.Name, socket, [.. LinkDifference.Requests(link, new LinkChange { Up = true, Mac = wanted.Mac, Mtu = mtu })]);
        foreach (var (name, value) in netns.Run(() => NamespaceSysctls.Different(NamespaceSysctls.AddressedLink(link.Name))))
            report.Repair(network.Name, $"set {name} = {value}", () => netns.SetSysctl(name, value));
        var (addresses, routes) = (new LinkAddresses(), new List<Route>());
        foreach (var own in wanted.Addresses)
        {
            var theirs = wanted.Theirs.First(range => range.BaseAddress.AddressFamily == own.AddressFamily);
            addresses.Want(link.Index, own, theirs.PrefixLength);
            routes.Add(new Route { Destination = theirs, Interface = link.Index, Source = own, Mtu = own.IsIPv6() ? null : wanted.Mtu });
        }
        report.Send(network.Name, socket, addresses.Difference(new RouteAddresses(socket).Dump(link.Index), [link.Index]));
        report.Send(network.Name, socket, RouteTable.Difference(routes, new RouteRoutes(socket).Dump(link.Index), [link.Index]));
        report.Send(network.Name, socket, [.. Vteps(socket, link.Index, wanted), .. Neighbours(socket, link.Index, wanted)]);
    }

    private IEnumerable<RouteRequest> Vteps(NetlinkSocket socket, int link, PeerLink wanted)
    {
        var present = new RouteFdb(socket).Dump(link).Where(entry => entry.Vtep is not null).DistinctBy(entry => entry.Mac)
            .ToDictionary(entry => entry.Mac);
        foreach (var (_, mac, vtep, vni) in wanted.Neighbours.DistinctBy(neighbour => neighbour.Mac))
        {
            if (!present.Remove(mac, out var there) || !vtep.Equals(there.Vtep) || (there.Vni ?? network.Vni) != vni)
                yield return RouteFdb.Replacing(new() { Interface = link, Mac = mac, Vtep = vtep, Vni = vni, Flags = NeighbourFlags.Self });
        }
        foreach (var entry in present.Values)
            yield return RouteFdb.Deleting(entry with { Flags = NeighbourFlags.Self });
    }

    private static IEnumerable<RouteRequest> Neighbours(NetlinkSocket socket, int link, PeerLink wanted)
    {
        var present = new RouteNeighbours(socket).Dump(link)
            .Where(neighbour => neighbour.Interface == link && neighbour.State.HasFlag(NeighbourState.Permanent))
            .DistinctBy(neighbour => neighbour.Address).ToDictionary(neighbour => neighbour.Address);
        foreach (var (address, mac, _, _) in wanted.Neighbours.DistinctBy(neighbour => neighbour.Address))
        {
            if (!present.Remove(address, out var there) || there.Mac != mac)
                yield return RouteNeighbours.Replacing(new Neighbour(link, address, mac));
        }
        foreach (var neighbour in present.Values)
            yield return RouteNeighbours.Deleting(neighbour);
    }
}
