using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>Attaches the containers of one network on this node, and takes off those that are no longer desired.</summary>
/// <param name="filterPort">Puts the address filter on a port that was just created.</param>
internal sealed class EndpointReconciler(Reconciliation report, OverlayConfig config, OverlayNetwork network, OwnershipMark mark, int mtu,
    NetlinkSocket socket, Action<LocalEndpoint> filterPort)
{
    internal const string PortPrefix = "ve";
    private readonly RouteLinks _links = new(socket);

    /// <param name="portsOnly">Does not look into containers whose end of the link is up.</param>
    internal void Run(Link bridge, ForwardingTables tables, bool portsOnly)
    {
        var present = _links.Dump().ToDictionary(link => link.Name);
        var wanted = network.Endpoints.Select(endpoint => endpoint.HostInterface).ToHashSet();
        foreach (var stale in present.Values)
        {
            if (stale.Kind == "veth" && stale.Name.StartsWith(PortPrefix, StringComparison.Ordinal) && !wanted.Contains(stale.Name))
                report.Repair(network.Name, $"delete stale bridge port {stale.Name} of an unknown endpoint ({stale.Alias ?? "unmarked"})",
                    () => _links.Delete(stale.Index));
        }
        foreach (var endpoint in network.Endpoints)
        {
            var port = present.GetValueOrDefault(endpoint.HostInterface);
            if (portsOnly && endpoint.HandOver is null && port is not null && port.Flags.HasFlag(LinkFlags.LowerUp))
                RepairPort(endpoint, port, bridge, tables);
            else
                Run(endpoint, port, bridge, tables, isSettled: endpoint.HandOver is null);
        }
    }

    /// <param name="port">Its port as it is; null: there is none.</param>
    /// <param name="isSettled">Its runtime has had the time to add a default route.</param>
    internal void Run(LocalEndpoint endpoint, Link? port, Link bridge, ForwardingTables tables, bool isSettled = false)
    {
        var outcome = EndpointOutcome.Failed;
        string? @interface = null;
        report.Try(network.Name, $"attach endpoint {endpoint.Id}", () => (outcome, @interface) = endpoint.RuntimeConfigured
            ? AttachByRuntime(endpoint, port, bridge, tables, isSettled)
            : Attach(endpoint, port, bridge, tables));
        if (outcome == EndpointOutcome.Gone && port is not null)
            tables.Leaving(port.Index);
        report.Endpoint(endpoint.Id, outcome, @interface);
    }

    private (EndpointOutcome, string?) Attach(LocalEndpoint endpoint, Link? port, Link bridge, ForwardingTables tables)
    {
        NetworkNamespace container;
        try
        {
            container = NamespaceIdentity.Open(endpoint.Netns, endpoint.NetnsIdentity);
        }
        catch (KernelException)
        {
            // Deleted, the stale file of a name that nothing is mounted on any more, or a process number used again.
            return (EndpointOutcome.Gone, null);
        }
        using (container)
        {
            if (port is not null && (port.LinkNetnsId is null || port.LinkNetnsId != _links.NetnsId(container)))
            {
                if (!report.Repair(network.Name, $"delete bridge port {port.Name}, whose container now has another network namespace",
                    () => _links.Delete(port.Index)))
                    return (EndpointOutcome.Failed, null);
                port = null;
            }
            using var inside = NetlinkSocket.Open(NetlinkProtocol.Route, container);
            var insideLinks = new RouteLinks(inside);
            if (port is null)
            {
                if (!report.Repair(network.Name, $"add endpoint {endpoint.Id} ({endpoint.HostInterface}) in {endpoint.Netns}",
                    () => MakePair(endpoint, bridge, container, insideLinks)))
                    return (EndpointOutcome.Failed, null);
                port = _links.Get(endpoint.HostInterface);
            }
            if (port is null || insideLinks.Get(port.Parent) is not { } peer)
                return (EndpointOutcome.Failed, null);
            var fine = RepairPort(endpoint, port, bridge, tables);
            fine &= RepairInside(endpoint, container, inside, insideLinks, peer);
            return (fine || report.DryRun ? EndpointOutcome.Ready : EndpointOutcome.Failed, peer.Name);
        }
    }

    /// <summary>
    /// The runtime takes the container's end from the host's namespace and configures it. Its namespace may come into
    /// being later than the pair; the pair ends with it.
    /// </summary>
    private (EndpointOutcome, string?) AttachByRuntime(LocalEndpoint endpoint, Link? port, Link bridge, ForwardingTables tables,
        bool isSettled)
    {
        using var container = OpenOrNull(endpoint.Netns);
        // The runtime has done its part once and will not again: a pair that was lost since is made inside.
        if (endpoint.HandOver is null && container is not null
            && (port?.LinkNetnsId is null || port.LinkNetnsId != _links.NetnsId(container)))
            return Attach(endpoint, port, bridge, tables);
        if (port is null)
        {
            if (endpoint.HandOver is not { } name)
                return (EndpointOutcome.Gone, null);
            if (!report.Repair(network.Name,
                $"add endpoint {endpoint.Id} ({endpoint.HostInterface}), for the container runtime to take over as {name}",
                () => MakePairForRuntime(endpoint, name, bridge)))
                return (EndpointOutcome.Failed, null);
            port = _links.Get(endpoint.HostInterface);
        }
        if (port is null)
            return (EndpointOutcome.Failed, null);
        if (!RepairPort(endpoint, port, bridge, tables) && !report.DryRun)
            return (EndpointOutcome.Failed, null);
        if (container is null || port.LinkNetnsId is null || port.LinkNetnsId != _links.NetnsId(container))
            return (EndpointOutcome.Pending, null);
        using var inside = NetlinkSocket.Open(NetlinkProtocol.Route, container);
        if (new RouteLinks(inside).Get(port.Parent) is not { IsUp: true } peer)
            return (EndpointOutcome.Pending, null);
        // The container follows the network's MTU, or larger packets would be dropped silently. One that chose a lower MTU keeps it.
        if (peer.Mtu > mtu || peer.Mtu == port.Mtu)
            report.Send(network.Name, inside, [.. LinkDifference.Requests(peer, new LinkChange { Mtu = mtu })]);
        if (!report.DryRun)
            AddRoutesBesideRuntime(endpoint, inside, peer.Index, isSettled);
        return (EndpointOutcome.Ready, peer.Name);
    }

    /// <summary>Docker may still be setting the link up, which is no damage. A failure is tried again with the next comparison.</summary>
    private void AddRoutesBesideRuntime(LocalEndpoint endpoint, NetlinkSocket inside, int link, bool isSettled)
    {
        var egress = ContainerEgress.Read(inside);
        var present = egress.Routes;
        // Only where the runtime has configured the family.
        var families = Families(endpoint).FindAll(family => present.Any(route =>
            route is { Gateway: null, Table: Route.MainTable } && route.Interface == link && route.Destination == family.Subnet));
        var uplinks = Uplinks(families);
        List<RouteRequest> requests =
        [
            .. ContainerRoutes.Difference(config, network, link, families.Select(family => family.Gateway).OfType<IPAddress>(), present),
            .. egress.Missing(link, uplinks),
            .. isSettled ? egress.DefaultRoutes(link, uplinks) : [],
        ];
        foreach (var request in requests)
            request.TrySend(inside);
        egress.FollowOtherLinks(inside, link, uplinks, isStale: requests.Count > 0);
    }

    /// <summary>Concurrent attachments can all pass the daemon's check. They must not take the ports of the node's own links.</summary>
    private void RequireFreePort()
    {
        if (network.Endpoints.Count > BridgePorts.MaxContainers
            && _links.Dump().Count(link => link.Name.StartsWith(PortPrefix, StringComparison.Ordinal)) >= BridgePorts.MaxContainers)
            throw new InvalidDataException($"{BridgePorts.Full}; {BridgePorts.Remedy}");
    }

    private void MakePairForRuntime(LocalEndpoint endpoint, string name, Link bridge)
    {
        RequireFreePort();
        using var host = NetworkNamespace.OpenHost();
        _links.Add(new VethSpec
        {
            Name = endpoint.HostInterface,
            Mtu = mtu,
            Master = bridge.Index,
            PeerName = name,
            PeerMac = endpoint.Mac,
            PeerMtu = mtu,
            PeerNetnsFd = host.Fd,
        });
        filterPort(endpoint);
        IntroduceToNode(endpoint);
    }

    /// <summary>
    /// Lets the node send to a new container without a neighbour solicitation. The kernel finishes new IPv6 addresses on a work queue,
    /// and until then the node cannot send one or the container cannot hear it; the next one follows a second later. The entry is an
    /// ordinary one, which the kernel verifies and expires.
    /// </summary>
    private void IntroduceToNode(LocalEndpoint endpoint)
    {
        if (endpoint.Address6 is { } address && _links.Get(NetworkReconciler.NodeName) is { } node)
            RouteNeighbours.Replacing(new Neighbour(node.Index, address, endpoint.Mac, NeighbourState.Stale)).TrySend(socket);
    }

    private bool RepairPort(LocalEndpoint endpoint, Link port, Link bridge, ForwardingTables tables)
    {
        tables.Local(endpoint.Mac, port.Index);
        return report.Send(network.Name, socket, [.. LinkDifference.Requests(port, new LinkChange
        {
            Master = bridge.Index,
            Mtu = mtu,
            Up = true,
            Alias = mark.Endpoint(endpoint.Id),
            Port = NetworkReconciler.LocalPort,
        })]);
    }

    private static NetworkNamespace? OpenOrNull(string path)
    {
        try
        {
            return NetworkNamespace.Open(path);
        }
        catch (KernelException)
        {
            // Not there yet, or not any more.
            return null;
        }
    }

    private void MakePair(LocalEndpoint endpoint, Link bridge, NetworkNamespace container, RouteLinks insideLinks)
    {
        RequireFreePort();
        var taken = insideLinks.Dump().Select(link => link.Name).ToHashSet();
        _links.Add(new VethSpec
        {
            Name = endpoint.HostInterface,
            Mtu = mtu,
            Master = bridge.Index,
            PeerName = InterfaceNames.Free(endpoint.Interface, taken),
            PeerMac = endpoint.Mac,
            PeerMtu = mtu,
            PeerNetnsFd = container.Fd,
        });
        filterPort(endpoint);
        IntroduceToNode(endpoint);
    }

    private bool RepairInside(LocalEndpoint endpoint, NetworkNamespace container, NetlinkSocket inside, RouteLinks insideLinks, Link peer)
    {
        var addresses = new LinkAddresses();
        var families = Families(endpoint);
        if (endpoint.Address6 is not null)
        {
            // Without it on lo, the container cannot reach its own address.
            (string, string)[] ownLoopback = peer.IsUp ? [] : [("net/ipv6/conf/lo/disable_ipv6", "0")];
            // Runtimes switch IPv6 off in containers of their own IPv4-only networks.
            foreach (var (name, value) in container.Run(
                () => NamespaceSysctls.Different([($"net/ipv6/conf/{peer.Name}/disable_ipv6", "0"), .. ownLoopback])))
                report.Repair(network.Name, $"set {name} = {value} in {endpoint.Netns}", () => container.SetSysctl(name, value));
        }
        List<RouteRequest> requests = [.. LinkDifference.Requests(peer, new LinkChange { Mac = endpoint.Mac, Mtu = mtu, Up = true })];
        if (insideLinks.Get("lo") is { IsUp: false } loopback)
            requests.AddRange(LinkDifference.Requests(loopback, new LinkChange { Up = true }));
        foreach (var family in families)
            addresses.Want(peer.Index, family.Address, family.Subnet.PrefixLength);
        // Other addresses on the link are the container's own business, unless they are an older one of this endpoint.
        var actual = new RouteAddresses(inside).Dump().Where(address => families.Any(family =>
            family.Subnet.Contains(address.Address) && family.Subnet.PrefixLength == address.PrefixLength));
        requests.AddRange(addresses.Difference(actual, [peer.Index]));
        var egress = ContainerEgress.Read(inside);
        var present = egress.Routes;
        foreach (var (subnet, address, gateway) in families)
            requests.AddRange(Routes(peer.Index, subnet, address, gateway, present));
        requests.AddRange(
            ContainerRoutes.Difference(config, network, peer.Index, families.Select(family => family.Gateway).OfType<IPAddress>(),
                present));
        var uplinks = Uplinks(families);
        requests.AddRange([.. egress.Missing(peer.Index, uplinks), .. egress.DefaultRoutes(peer.Index, uplinks)]);
        if (!report.Send(network.Name, inside, requests))
            return false;
        egress.FollowOtherLinks(inside, peer.Index, uplinks, isStale: requests.Count > 0);
        return true;
    }

    private List<Family> Families(LocalEndpoint endpoint)
    {
        List<Family> families = [];
        if (endpoint.Address4 is { } address4 && network.Subnet4 is { } subnet4)
            families.Add(new Family(subnet4, address4, network.Gateway4));
        if (endpoint.Address6 is { } address6 && network.Subnet6 is { } subnet6)
            families.Add(new Family(subnet6, address6, network.Gateway6));
        return families;
    }

    private List<ContainerEgress.Uplink> Uplinks(List<Family> families) =>
    [
        .. families.Where(family => !network.Internal && family.Gateway is not null)
            .Select(family => new ContainerEgress.Uplink(family.Address, family.Gateway!)),
    ];

    private IEnumerable<RouteRequest> Routes(int peer, IPNetwork subnet, IPAddress address, IPAddress? gateway,
        IReadOnlyList<Route> present)
    {
        var connected = new Route { Destination = subnet, Interface = peer, Source = address };
        if (!present.Any(route => route.Destination == subnet && route.Interface == peer && address.Equals(route.Source)))
            yield return RouteRoutes.Replacing(connected);
        if (!network.Internal || gateway is null)
            yield break;
        foreach (var route in present.Where(route => route.Destination.PrefixLength == 0 && route.Interface == peer
            && gateway.Equals(route.Gateway)))
            yield return RouteRoutes.Deleting(route);
    }

    private readonly record struct Family(IPNetwork Subnet, IPAddress Address, IPAddress? Gateway);
}
