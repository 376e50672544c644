using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Kernel.WireGuard;

namespace OverlayNet.Overlay;

/// <summary>
/// Makes the tunnel's namespace as desired. WireGuard devices are its only links: they are made on the host, where their UDP sockets stay.
/// The VXLAN sockets of encrypted networks are in this namespace, so without WireGuard nothing leaves and nothing comes in, whatever
/// happens to the host's routes and rules.
/// </summary>
/// <param name="before">What was applied last; null: nothing, by this process.</param>
internal sealed class TunnelReconciler(Reconciliation report, OverlayConfig config, TunnelConfig? before, NetworkNamespace host,
    NetworkNamespace netns, DateTimeOffset now)
{
    /// <summary>In the place of a network's name, which cannot have an underscore.</summary>
    internal const string Scope = "_tunnel";

    // wireguard-go reads its device's MTU when the kernel announces a change, and offers no means to ask whether it has.
    private static readonly TimeSpan UserspaceMtuDelay = TimeSpan.FromMilliseconds(250);
    private readonly TunnelConfig _tunnel = config.Tunnel!;

    // Where the underlay is too narrow for IPv6 or for a network, WireGuard's packets are fragmented.
    private readonly int _mtu = config.Networks.Where(network => network.Encrypted).Select(network => OverlayMtu.TunnelFor(network.Mtu))
        .Append(OverlayMtu.MinIPv6).Append(OverlayMtu.OfTunnel(config.UnderlayAddress, config.UnderlayMtu)).Max();

    /// <returns>False when the namespace is somebody else's, and must carry nothing.</returns>
    internal bool Run()
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        var links = new RouteLinks(socket);
        if (!OwnedNamespace.Claim(report, socket, _tunnel.Netns, new OwnershipMark(config.ClusterId, config.NodeId, Scope)))
            return false;
        var kind = _tunnel.Userspace ? UserspaceWireGuard.Kind : KernelWireGuard.Kind;
        foreach (var link in links.Dump().Where(link => !OwnedNamespace.IsKernelsOwn(link)
            && !(link.Kind == kind && _tunnel.Devices.Any(device => device.Name == link.Name))))
            report.Repair(Scope, $"delete {link.Kind} {link.Name}", () => links.Delete(link.Index));
        // The filter is there before the first stranger is a peer, and until the last one is none.
        if (_tunnel.ForeignClusters.Count > 0 && !PeerFirewall.Tunnel(report, _tunnel, netns))
            return true;
        foreach (var (name, value) in netns.Run(() => NamespaceSysctls.Different(
            [
                ("net/ipv6/conf/default/disable_ipv6", "0"), ("net/ipv6/conf/all/forwarding", _tunnel.Forwards ? "1" : "0"),
                // Both are inherited from the host. The standby key's device only receives, which a strict filter would prevent.
                ("net/ipv4/conf/all/rp_filter", "2"), ("net/ipv4/ip_forward", "0"),
            ])))
            report.Repair(Scope, $"set {name} = {value}", () => netns.SetSysctl(name, value));
        var (addresses, routes, ours) = (new LinkAddresses(), new List<Route>(), new List<int>());
        foreach (var device in _tunnel.Devices)
        {
            report.Try(Scope, $"set up {device}", () =>
            {
                if (Ensure(socket, links, device) is not { } link)
                    return;
                ours.Add(link.Index);
                foreach (var address in device.Addresses)
                    addresses.Want(link.Index, address, NetworkPrefix.Only(address).PrefixLength);
                routes.AddRange(device.Routes.Select(
                    route => new Route { Destination = route.Destination, Interface = link.Index, Source = route.Source }));
            });
        }
        report.Send(Scope, socket, addresses.Difference(new RouteAddresses(socket).Dump(), ours));
        report.Send(Scope, socket, RouteTable.Difference(routes, new RouteRoutes(socket).Dump(), ours));
        if (_tunnel.ForeignClusters.Count == 0)
            PeerFirewall.Tunnel(report, _tunnel, netns);
        return true;
    }

    private Link? Ensure(NetlinkSocket socket, RouteLinks links, TunnelDevice device)
    {
        if (links.Get(device.Name) is null && !report.Repair(Scope, $"add WireGuard device {device}", () => Add(device)))
            return null;
        var link = links.Require(device.Name);
        var wireGuard = TunnelDevices.Open(link, netns);
        var actual = wireGuard.Read();
        if (actual.PrivateKey != device.PrivateKey || actual.Port != device.Port)
            report.Repair(Scope, $"set the key and UDP port {device.Port} of WireGuard device {device}",
                () => wireGuard.SetIdentity(device.PrivateKey, device.Port));
        report.Send(Scope, socket, [.. LinkDifference.Requests(link, new LinkChange { Up = true, Mtu = _mtu })]);
        var (changed, removed) = Difference(actual.Peers);
        if (changed.Count + removed.Count > 0)
            report.Repair(Scope,
                $"set {changed.Count} and remove {removed.Count} WireGuard peers of {device}", () => wireGuard.SetPeers(changed, removed));
        return link;
    }

    private (List<WireGuardPeer> Changed, List<string> Removed) Difference(IEnumerable<WireGuardPeer> actual)
    {
        var present = actual.ToDictionary(peer => peer.PublicKey);
        var configured = (before?.Peers ?? []).ToDictionary(peer => peer.PublicKey, peer => peer.Endpoint);
        var changed = new List<WireGuardPeer>();
        foreach (var peer in _tunnel.Peers)
        {
            // A peer behind NAT is heard from another address than its own. That one counts while it works, and the node has not moved.
            if (!present.Remove(peer.PublicKey, out var there) || (!Equals(there.Endpoint, peer.Endpoint)
                && (!there.HasSession(now) || !Equals(configured.GetValueOrDefault(peer.PublicKey, peer.Endpoint), peer.Endpoint))))
                changed.Add(peer);
            else if (there.KeepaliveSeconds != peer.KeepaliveSeconds || !there.AllowedIps.ToHashSet().SetEquals(peer.AllowedIps))
                changed.Add(peer with { Endpoint = null });
        }
        return (changed, [.. present.Keys]);
    }

    private void Add(TunnelDevice device)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, host);
        var links = new RouteLinks(socket);
        // A daemon that was killed between these two steps has left it on the host.
        if (links.Get(device.Name) is null)
        {
            if (_tunnel.Userspace)
                host.Run(new UserspaceWireGuard(device.Name).Start);
            else
                links.Add(new PlainLinkSpec(KernelWireGuard.Kind) { Name = device.Name });
        }
        // It sees no change after the move. With its default MTU, it would pad full packets beyond the underlay's.
        if (_tunnel.Userspace)
        {
            links.Set(device.Name, new LinkChange { Mtu = _mtu });
            Thread.Sleep(UserspaceMtuDelay);
        }
        links.Set(device.Name, new LinkChange { NetnsFd = netns.Fd });
    }
}
