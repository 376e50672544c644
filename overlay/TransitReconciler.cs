using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>The link that leads a network outside through its host; internal networks have none.</summary>
/// <param name="mtu">The network's, for the host's routes into it.</param>
internal sealed class TransitReconciler(Reconciliation report, OverlayConfig config, OverlayNetwork network, OwnershipMark mark,
    NetworkNamespace host, NetworkNamespace netns, int mtu)
{
    /// <summary>The second is for <see cref="FixedEgress"/>.</summary>
    internal const string InsideName = "up0", ExitName = "up1";

    // The loopback interface's own route has 0; two routes of one prefix need two metrics.
    private const uint BehindLoopback = 10;

    // Also the pattern of the host's packet filter rules.
    internal const string OutsidePrefix = "oe";

    /// <summary>Name of the host's end: the node's short id and the VNI keep it apart from any other.</summary>
    internal static string OutsideName(OverlayConfig config, OverlayNetwork network) =>
        $"{OutsidePrefix}{config.NodeShortId}{network.Vni:x6}";

    internal static string OutsideExitName(OverlayConfig config, OverlayNetwork network) => $"{OutsideName(config, network)}x";

    private bool CarriesIPv6 => network.Subnet6 is not null && config.HostUsesIPv6;

    /// <returns>The transit as it shall be; null when there is none. The inside addresses are the caller's to set.</returns>
    internal Transit? Run(NetlinkSocket socket, RouteLinks links)
    {
        if (!network.HasTransit)
            return Remove(links, InsideName, "an --internal network has no link to the host");
        using var hostSocket = NetlinkSocket.Open(NetlinkProtocol.Route, host);
        if (Ensure(socket, links, hostSocket, InsideName, OutsideName(config, network)) is not var (transit, outside))
            return null;
        EnsureHostRoutes(hostSocket, outside, transit);
        if (network.Ingress is not null || network.PublishesContainerPorts)
            EnsureLoopback(hostSocket, outside);
        return transit;
    }

    /// <inheritdoc cref="Run"/>
    internal Transit? RunExit(NetlinkSocket socket, RouteLinks links)
    {
        if (network.Exits is [])
            return Remove(links, ExitName, "this node holds no floating VIP for the network's egress");
        using var hostSocket = NetlinkSocket.Open(NetlinkProtocol.Route, host);
        return Ensure(socket, links, hostSocket, ExitName, OutsideExitName(config, network))?.Transit;
    }

    private Transit? Remove(RouteLinks links, string name, string reason)
    {
        if (links.Get(name) is { } inside)
            report.Repair(network.Name, $"delete link {name}, because {reason}", () => links.Delete(inside.Index));
        return null;
    }

    /// <param name="name">Of the host's end.</param>
    private (Transit Transit, Link Outside)? Ensure(NetlinkSocket socket, RouteLinks links, NetlinkSocket hostSocket, string insideName,
        string name)
    {
        var (inside, hostLinks) = (links.Get(insideName), new RouteLinks(hostSocket));
        if (inside is not null
            && (inside.LinkNetnsId is null || inside.LinkNetnsId != links.NetnsId(host) || hostLinks.Get(inside.Parent)?.Name != name))
        {
            report.Repair(network.Name, $"delete link {insideName} that does not lead to the host", () => links.Delete(inside.Index));
            inside = links.Get(insideName);
        }
        if (inside is null)
        {
            if (!report.Repair(network.Name, $"add veth link {name} between the network and the host",
                () => Add(hostLinks, name, insideName)))
                return null;
            inside = links.Get(insideName);
        }
        if (inside is null || hostLinks.Get(name) is not { } outside)
            return null;
        var wanted = new LinkChange { Up = true, Mtu = Math.Max(config.UnderlayMtu, mtu) };
        report.Send(network.Name, socket, [.. LinkDifference.Requests(inside, wanted)]);
        report.Send(network.Name, hostSocket, [.. LinkDifference.Requests(outside, wanted with { Alias = mark.ToString() })]);
        // The host may have IPv6 only on chosen interfaces.
        if (network.Subnet6 is not null)
            SetOnHost($"net/ipv6/conf/{name}/disable_ipv6", config.HostUsesIPv6 ? "0" : "1");
        return (new Transit(inside.Index, EnsureOutside(hostSocket, outside)), outside);
    }

    private void Add(RouteLinks hostLinks, string name, string insideName)
    {
        hostLinks.Add(new VethSpec { Name = name, PeerName = insideName, PeerNetnsFd = netns.Fd });
        // The host may forward only link by link (HostForwarding).
        host.SetSysctl($"net/ipv4/conf/{name}/forwarding", "1");
    }

    private void SetOnHost(string sysctl, string value)
    {
        if (host.Run(() => NamespaceSysctls.Different([(sysctl, value)])).Count > 0)
            report.Repair(network.Name, $"set {sysctl} = {value} on the host", () => host.SetSysctl(sysctl, value));
    }

    /// <summary>The host's own clients reach published ports at its loopback addresses too: answers come back to those by this
    /// link.</summary>
    private void EnsureLoopback(NetlinkSocket hostSocket, Link outside)
    {
        SetOnHost($"net/ipv4/conf/{outside.Name}/route_localnet", "1");
        var back = new Route
        {
            Destination = IPNetwork.Parse("::1/128"),
            Interface = outside.Index,
            Table = Route.LocalTable,
            Type = RouteType.Local,
            Metric = BehindLoopback + (uint)outside.Index,
        };
        if (CarriesIPv6 && !new RouteRoutes(hostSocket).Dump(outside.Index)
            .Any(route => route.Table == Route.LocalTable && route.Interface == back.Interface && route.Destination == back.Destination))
            report.Send(network.Name, hostSocket, [RouteRoutes.Adding(back)]);
    }

    /// <summary>
    /// For what the host itself originates, in a table of their own: answers of published ports to a client elsewhere whose address happens
    /// to lie in the subnet must go on to where it is.
    /// </summary>
    private void EnsureHostRoutes(NetlinkSocket hostSocket, Link outside, Transit transit)
    {
        var (routes, containers) = (new List<Route>(), new List<Route>());
        foreach (var (inside, own) in network.HostAccess ? transit.Pairs : [])
        {
            var isIp4 = own.AddressFamily == AddressFamily.InterNetwork;
            if ((isIp4 ? network.Subnet4 : network.Subnet6) is { } subnet)
                routes.AddRange(NetworkPrefix.Without(subnet, network.Bypassed).Select(part =>
                    new Route
                    {
                        Destination = part,
                        Gateway = inside,
                        Interface = outside.Index,
                        Source = own,
                        Table = HostRules.Table,
                        Mtu = mtu,
                    }));
            // Ports that somebody else forwards to a container here, as podman's -p does, come from outside: they find it by its own
            // address alone.
            containers.AddRange(network.Endpoints.Select(endpoint => isIp4 ? endpoint.Address4 : endpoint.Address6).OfType<IPAddress>()
                .Select(address => ToContainer(address, inside, outside)));
        }
        var present = new RouteRoutes(hostSocket).Dump(outside.Index);
        var requests = RouteTable.Difference(routes, present, [outside.Index], HostRules.Table);
        // Earlier releases had the subnet's in the main table, too.
        report.Send(network.Name, hostSocket, [.. requests, .. RouteTable.Difference(containers, present, [outside.Index])]);
    }

    /// <summary>The host leads nothing to containers that have gone. Their routes follow from the link's place; one that the last
    /// comparison did not find yet has none.</summary>
    internal static void ForgetContainers(Reconciliation report, OverlayConfig config, OverlayNetwork network, NetworkNamespace host,
        IEnumerable<LocalEndpoint> gone)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, host);
        if (new RouteLinks(socket).Get(OutsideName(config, network)) is not { } outside
            || PlaceOf(outside, new RouteAddresses(socket).Dump(outside.Index)) is not { } place)
            return;
        var routes =
            from endpoint in gone
            from address in new[] { endpoint.Address4, endpoint.Address6 }.OfType<IPAddress>()
            let pair = address.AddressFamily == AddressFamily.InterNetwork ? TransitAddresses.Pair4(place) : TransitAddresses.Pair6(place)
            select RouteRoutes.Deleting(ToContainer(address, pair.Inside, outside));
        report.SendRemovals(network.Name, socket, [.. routes], areRoutes: true);
    }

    private static Route ToContainer(IPAddress address, IPAddress gateway, Link outside) =>
        new()
        {
            Destination = NetworkPrefix.Only(address),
            Gateway = gateway,
            Interface = outside.Index,
        };

    /// <summary>Null: the link has no address of ours.</summary>
    private static int? PlaceOf(Link outside, IEnumerable<LinkAddress> addresses) =>
        addresses.Where(address => address.Interface == outside.Index).Select(address => TransitAddresses.PlaceOf(address.Address))
            .FirstOrDefault(place => place is not null);

    private List<(IPAddress, IPAddress)> EnsureOutside(NetlinkSocket hostSocket, Link outside)
    {
        var actual = new RouteAddresses(hostSocket).Dump(outside.Index);
        // The kernel remembers the place of an existing link.
        var place = PlaceOf(outside, actual) ?? TransitAddresses.Free((network.Subnet4 ?? network.Subnet6)!.Value,
            new RouteAddresses(hostSocket).Dump().Select(address => address.Address));
        List<(IPAddress Inside, IPAddress Outside)> pairs = [];
        if (network.Subnet4 is not null)
            pairs.Add(TransitAddresses.Pair4(place));
        if (CarriesIPv6)
            pairs.Add(TransitAddresses.Pair6(place));
        var wanted = new LinkAddresses();
        // The IPv4 address keeps the place also where only IPv6 is used.
        wanted.Want(outside.Index, TransitAddresses.Pair4(place).Outside, 31);
        foreach (var pair in pairs.Where(pair => pair.Outside.AddressFamily == AddressFamily.InterNetworkV6))
            wanted.Want(outside.Index, pair.Outside, 127);
        report.Send(network.Name, hostSocket, wanted.Difference(actual, [outside.Index]));
        return pairs;
    }
}
