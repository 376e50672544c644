using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Kernel.NetworkPrefix;

namespace OverlayNet.Overlay;

/// <summary>Makes one network's namespace on this node as desired: bridge, VXLAN device, the node's own link, routes, tables.</summary>
/// <param name="tunnel">The tunnel's namespace; an encrypted network comes here only with one.</param>
/// <param name="nft">The nftables socket of the network's namespace.</param>
internal sealed class NetworkReconciler(Reconciliation report, OverlayConfig config, OverlayNetwork network, NetworkNamespace host,
    NetworkNamespace netns, NetworkNamespace? tunnel, LingeringSocket nft)
{
    internal const string BridgeName = "br0", VxlanName = "vx0",
        NodeName = "node0", NodePortName = "node0p", IngressName = "pub0", IngressPortName = "pub0p",
        VipName = "vip0", VipPortName = "vip0p";

    /// <summary>A port of this node: nothing is learnt from it and nothing unknown is sent to it; broadcasts are.</summary>
    internal static readonly BridgePortOptions LocalPort = new()
    {
        Learning = false,
        UnicastFlood = false,
        MulticastFlood = true,
        BroadcastFlood = true,
        NeighbourSuppress = false,
        Hairpin = false,
    };

    // Only a multicast network floods to the underlay. ARP and ND for what lies there are answered on this node.
    private static readonly BridgePortOptions TunnelPort = new()
    {
        Learning = false,
        UnicastFlood = false,
        MulticastFlood = false,
        BroadcastFlood = false,
        NeighbourSuppress = true,
        Hairpin = false,
    };

    // Isolated ports cannot send to each other: a packet for a VIP that no balancer translates would circle between these two.
    private static readonly BridgePortOptions NodePort = LocalPort with { Isolated = true }, VipPort = TunnelPort with { Isolated = true };

    private static readonly BridgeOptions Bridge = new()
    {
        MulticastSnooping = false,
        Stp = false,
        DefaultPvid = 0,
        ForwardDelay = TimeSpan.Zero,
    };

    private readonly OwnershipMark _mark = new(config.ClusterId, config.NodeId, network.Name);
    private readonly int _mtu =
        network.Mtu > 0 ? network.Mtu : OverlayMtu.Of(config.UnderlayAddress, config.UnderlayMtu, network.Encrypted);

    /// <summary>Brings the network to its desired state as far as the kernel lets it.</summary>
    internal void Run(ResyncDepth depth = ResyncDepth.All)
    {
        var linksOnly = depth < ResyncDepth.All;
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        var links = new RouteLinks(socket);
        if (!OwnedNamespace.Claim(report, socket, network.Netns, _mark))
            return;
        RepairSysctls(NamespaceSysctls.Network);
        if (!linksOnly && !(PolicyFilter.Apply(report, network, UseNft) && FixedEgress.ApplyTable(report, network, UseNft)))
            return;
        if (!linksOnly)
            report.Try(network.Name, "limit multicast", () => UseNft(kernel => Multicast.Apply(report, network, kernel)));
        if (Ensure(socket, links, BridgeName, WantedBridge(), () => links.Add(NewBridge()), "bridge") is not { } bridge
            || !RemoveOtherVxlan(links)
            || Ensure(socket, links, VxlanName, WantedTunnel(bridge.Index), () => AddVxlan(), "vxlan") is not { } vxlan)
            return;
        var tables = new ForwardingTables(bridge.Index, vxlan.Index);
        var nodeLink = EnsureOwn(socket, links, bridge, tables, network.Node?.Mac, NodeName, NodePortName, NodePort);
        var ingress = EnsureOwn(socket, links, bridge, tables, network.Ingress?.Mac, IngressName, IngressPortName, LocalPort);
        var vipLink = EnsureOwn(socket, links, bridge, tables, network.VipMac, VipName, VipPortName, VipPort);
        if (!linksOnly && config.FiltersAddresses)
        {
            report.Try(network.Name, "set the filter for reused addresses",
                () => nft.Use(netns, kernel => InboundFilter.Apply(report, network, kernel)));
            report.Try(network.Name, "limit TCP segments", () => nft.Use(netns, kernel => MssClamp.Apply(report, network, kernel)));
            report.Try(network.Name, "set the anti-spoofing address filter", () => nft.Use(netns,
                kernel => AddressFilter.Apply(report, config, network, links.Dump().Select(link => link.Name).ToHashSet(), kernel)));
        }
        if (!linksOnly && config.HasReturnPath)
            report.Try(network.Name, "set the return path", () => nft.Use(netns, kernel => ReturnPath.Apply(report, network, kernel)));
        // Before the link to the host, so that nothing leaves unfiltered.
        if (!linksOnly)
            report.Try(network.Name, "set the packet filter", () => NetworkFirewall.Apply(report, config, network, netns));
        new EndpointReconciler(report, config, network, _mark, _mtu, socket, FilterPort).Run(bridge, tables, linksOnly);
        var transits = new TransitReconciler(report, config, network, _mark, host, netns, _mtu);
        var (transit, exit) = (transits.Run(socket, links), transits.RunExit(socket, links));
        string?[] addressed =
        [
            BridgeName, nodeLink?.Name, ingress?.Name, vipLink?.Name, transit is null ? null : TransitReconciler.InsideName,
            exit is null ? null : TransitReconciler.ExitName,
        ];
        RepairSysctls(addressed.OfType<string>().SelectMany(NamespaceSysctls.AddressedLink));
        if (depth >= ResyncDepth.Routes)
            EnsureAddresses(socket, bridge, nodeLink, ingress, transit, exit);
        if (linksOnly)
            return;
        EnsureTables(socket, bridge.Index, tables);
        new PeerLinkReconciler(report, network, netns, tunnel).Run();
        // Not before: connection tracking comes with the first rule that uses it.
        RepairSysctls(Sysctl.ForNat);
    }

    /// <summary>Attaches some containers to a network that is in place.</summary>
    /// <returns>False when it is not.</returns>
    internal bool Attach(IReadOnlyList<LocalEndpoint> endpoints)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        var links = new RouteLinks(socket);
        if (links.Get(BridgeName) is not { } bridge || links.Get(VxlanName) is not { } vxlan)
            return false;
        var tables = new ForwardingTables(bridge.Index, vxlan.Index);
        var reconciler = new EndpointReconciler(report, config, network, _mark, _mtu, socket, FilterPort);
        foreach (var endpoint in endpoints)
            reconciler.Run(endpoint, links.Get(endpoint.HostInterface), bridge, tables);
        report.Send(network.Name, socket, tables.Difference([], []));
        // For the host's routes to them.
        new TransitReconciler(report, config, network, _mark, host, netns, _mtu).Run(socket, links);
        return true;
    }

    /// <summary>Follows a change of the holders or senders, in a network that is in place.</summary>
    /// <returns>False: the network has to be compared entirely.</returns>
    internal bool ChangeEgress()
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        FixedEgress.ApplyRoutes(report, network, socket, new RouteRoutes(socket).Dump(), new RouteRules(socket).Dump());
        return FixedEgress.ApplyTable(report, network, UseNft);
    }

    private void UseNft(Action<NfTables> use) => nft.Use(netns, use);

    private void FilterPort(LocalEndpoint endpoint)
    {
        if (config.FiltersAddresses && !report.DryRun)
            nft.Use(netns, kernel => AddressFilter.AddPort(endpoint, kernel));
    }

    private BridgeSpec NewBridge() => new() { Name = BridgeName, Mac = network.GatewayMac, Mtu = _mtu, Options = Bridge };

    private LinkChange WantedBridge() => new() { Mac = network.GatewayMac, Mtu = _mtu, Up = true, Bridge = Bridge };

    private LinkChange WantedTunnel(int bridge) => new()
    {
        Master = bridge,
        Mtu = _mtu,
        Up = true,
        Port = network.FloodedVteps is null ? TunnelPort : TunnelPort with { MulticastFlood = true, BroadcastFlood = true },
    };

    /// <summary>A device whose settings cannot be changed in place goes.</summary>
    /// <returns>False when it is still there.</returns>
    private bool RemoveOtherVxlan(RouteLinks links)
    {
        if (links.Get(VxlanName) is not { } present)
            return true;
        // Without a number its underlay is this very namespace, as when somebody made it by hand.
        if (present is { Vxlan: { Learning: false } seen, LinkNetnsId: not null }
            && seen.Vni == network.Vni && seen.Port == config.VxlanPort
            // The kernel does not report the family of an unspecified local address.
            && (!network.Encrypted || seen.UdpZeroChecksum6Tx != network.TunnelUsesIPv4)
            && (network.Encrypted ? present.LinkNetnsId == links.NetnsId(tunnel!) : config.UnderlayAddress.Equals(seen.Local)))
            return true;
        var settings = present.Vxlan is { } other ? $"VNI {other.Vni}, port {other.Port}, local {other.Local}" : $"kind {present.Kind}";
        return report.Repair(network.Name,
            $"delete link {VxlanName}, which has the wrong settings ({settings})", () => links.Delete(present.Index));
    }

    private void AddVxlan()
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, network.Encrypted ? tunnel! : host);
        new RouteLinks(socket).Add(new VxlanSpec
        {
            Name = VxlanName,
            Mtu = _mtu,
            NetnsFd = netns.Fd,
            Options = new VxlanOptions
            {
                Vni = network.Vni,
                Port = config.VxlanPort,
                // In the tunnel the route chooses the source, which changes with the key; and WireGuard authenticates every packet.
                Local = !network.Encrypted ? config.UnderlayAddress : network.TunnelUsesIPv4 ? IPAddress.Any : IPAddress.IPv6Any,
                UdpZeroChecksum6Tx = network is { Encrypted: true, TunnelUsesIPv4: false },
                // Sent with a checksum in the clear: not every network passes UDP over IPv6 without (RFC 6936 section 4).
                UdpZeroChecksum6Rx = true,
            },
        });
    }

    /// <summary>Finds or makes a link of a kind and brings it to what is wanted; one of another kind in its place goes.</summary>
    private Link? Ensure(NetlinkSocket socket, RouteLinks links, string name, LinkChange wanted, Action make, string kind)
    {
        var link = links.Get(name);
        if (link is not null && link.Kind != kind)
        {
            if (!report.Repair(network.Name, $"delete {link.Kind} {name}, which should be a {kind}", () => links.Delete(link.Index)))
                return null;
            link = null;
        }
        if (link is null)
        {
            if (!report.Repair(network.Name, $"add {kind} {name}", make))
                return null;
            link = links.Get(name);
        }
        if (link is not null)
            report.Send(network.Name, socket, [.. LinkDifference.Requests(link, wanted)]);
        return link;
    }

    /// <summary>A link of the node's own: a pair of which one end is a port of the bridge and the other is the namespace's.</summary>
    private Link? EnsureOwn(NetlinkSocket socket, RouteLinks links, Link bridge, ForwardingTables tables, MacAddress? wantedMac,
        string name, string portName, BridgePortOptions portOptions)
    {
        if (wantedMac is not { } mac)
        {
            if (links.Get(name) is { } stale)
                report.Repair(network.Name, $"delete link {name}", () => links.Delete(stale.Index));
            return null;
        }
        var pair = new VethSpec { Name = name, Mac = mac, Mtu = _mtu, PeerName = portName, PeerMtu = _mtu };
        var link = Ensure(socket, links, name, new LinkChange { Mac = mac, Mtu = _mtu, Up = true }, () => links.Add(pair), "veth");
        if (link is null || links.Get(portName) is not { Kind: "veth" } port)
            return null;
        report.Send(network.Name, socket,
            [.. LinkDifference.Requests(port, new LinkChange { Master = bridge.Index, Mtu = _mtu, Up = true, Port = portOptions })]);
        tables.Local(mac, port.Index);
        return link;
    }

    private void RepairSysctls(IEnumerable<(string Name, string Value)> wanted)
    {
        var different = netns.Run(() => NamespaceSysctls.Different(wanted));
        foreach (var (name, value) in different)
            report.Repair(network.Name, $"set {name} = {value}", () => netns.SetSysctl(name, value));
    }

    private void EnsureAddresses(NetlinkSocket socket, Link bridge, Link? nodeLink, Link? ingress, Transit? transit, Transit? exit)
    {
        var addresses = new LinkAddresses();
        var routes = new List<Route>();
        foreach (var (subnet, gateway, own) in new[] { (network.Subnet4, network.Gateway4, network.Node?.Address4),
            (network.Subnet6, network.Gateway6, network.Node?.Address6) })
        {
            if (subnet is not { } prefix)
                continue;
            // A host prefix: the gateway must never be chosen as a source, so it brings no route to the subnet.
            if (gateway is not null)
                addresses.Want(bridge.Index, gateway, OnlyHost(gateway));
            if (nodeLink is not null && own is not null)
            {
                addresses.Want(nodeLink.Index, own, prefix.PrefixLength);
                routes.Add(new Route { Destination = prefix, Interface = nodeLink.Index, Source = own });
            }
            else
            {
                routes.Add(new Route { Destination = prefix, Interface = bridge.Index });
            }
        }
        foreach (var resolver in config.ResolverAddresses)
            addresses.Want(Loopback, resolver, OnlyHost(resolver));
        List<int> ours = [bridge.Index];
        if (nodeLink is not null)
            ours.Add(nodeLink.Index);
        if (ingress is not null)
        {
            ours.Add(ingress.Index);
            foreach (var own in new[] { network.Ingress?.Address4, network.Ingress?.Address6 }.OfType<IPAddress>())
            {
                var all = IngressRoutes.NodesOf(own);
                addresses.Want(ingress.Index, own, all.PrefixLength);
                routes.Add(new Route { Destination = all, Interface = ingress.Index, Source = own });
            }
        }
        foreach (var link in new[] { transit, exit }.OfType<Transit>())
        {
            ours.Add(link.Interface);
            foreach (var (inside, _) in link.Pairs)
                addresses.Want(link.Interface, inside, OnlyHost(inside) - 1);
        }
        foreach (var (inside, outside) in transit?.Pairs ?? [])
        {
            routes.AddRange(network.Bypassed.Where(address => address.AddressFamily == inside.AddressFamily).Select(Only)
                .Append(Default(inside)).Select(to => new Route { Destination = to, Gateway = outside, Interface = transit!.Interface }));
        }
        report.Send(network.Name, socket, addresses.Difference(new RouteAddresses(socket).Dump(), ours));
        var present = new RouteRoutes(socket).Dump();
        report.Send(network.Name, socket, RouteTable.Difference(routes, present, ours));
        if (ingress is null)
            return;
        var rules = new RouteRules(socket).Dump();
        report.Send(network.Name, socket,
        [
            .. IngressRoutes.Difference(network, ingress.Index, present, rules),
            .. ReturnPath.Difference(network.Ingress!, ingress.Index, present, rules, new RouteNeighbours(socket).Dump(ingress.Index)),
        ]);
        FixedEgress.ApplyRoutes(report, network, socket, present, rules);
    }

    private void EnsureTables(NetlinkSocket socket, int bridge, ForwardingTables tables)
    {
        foreach (var remote in network.Remotes)
            tables.Remote(remote);
        foreach (var extra in network.ExtraNeighbours)
            tables.Extra(extra);
        tables.Flood(network.FloodedVteps ?? []);
        report.Send(network.Name, socket, tables.Difference(new RouteFdb(socket).Dump(), new RouteNeighbours(socket).Dump(bridge)));
    }

    // Every namespace's loopback link has index 1.
    private const int Loopback = 1;

    private static int OnlyHost(IPAddress address) => Only(address).PrefixLength;

    private static IPNetwork Default(IPAddress family) => new(OnlyHost(family) == 128 ? IPAddress.IPv6Any : IPAddress.Any, 0);
}
