using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>
/// The difference between two states of a network in endpoints and service VIPs alone: it is written without reading the tables back.
/// </summary>
internal sealed class NetworkChange
{
    private readonly List<LocalEndpoint> _left = [], _arrived = [];
    private readonly List<RemoteEndpoint> _come = [];
    private readonly List<RemoteEndpoint> _gone = [];
    private List<ExtraNeighbour> _vipsAdded = [], _vipsRemoved = [];

    private NetworkChange()
    {
    }

    /// <summary>Containers of this node that have gone.</summary>
    internal IReadOnlyList<LocalEndpoint> Left => _left;

    /// <summary>Containers of this node that are new, or that their runtime has finished setting up.</summary>
    internal IReadOnlyList<LocalEndpoint> Arrived => _arrived;

    /// <summary>Endpoints of other nodes that are new.</summary>
    internal IReadOnlyList<RemoteEndpoint> Come => _come;

    /// <summary>Endpoints of other nodes that have gone.</summary>
    internal IReadOnlyList<RemoteEndpoint> Gone => _gone;

    internal IReadOnlyList<ExtraNeighbour> VipsAdded => _vipsAdded;

    internal IReadOnlyList<ExtraNeighbour> VipsRemoved => _vipsRemoved;

    internal bool IsEmpty => _arrived.Count + _come.Count + _gone.Count + _left.Count + _vipsAdded.Count + _vipsRemoved.Count == 0;

    /// <summary>Whether nothing but endpoints, service VIPs, links to other clusters, the policy and egress rules differs.</summary>
    internal static bool IsOfEndpoints(OverlayNetwork before, OverlayNetwork after) =>
        ReferenceEquals(before, after)
        || before with
        {
            Endpoints = after.Endpoints,
            Remotes = after.Remotes,
            ExtraNeighbours = after.ExtraNeighbours,
            PeerLinks = after.PeerLinks,
            Policy = after.Policy,
            Egress = after.Egress,
        } == after;

    /// <summary>Null when more differs: then the network has to be compared as a whole.</summary>
    internal static NetworkChange? Between(OverlayNetwork before, OverlayNetwork after)
    {
        // Containers have routes to each peer.
        if (!IsOfEndpoints(before, after) || !before.PeerLinks.SelectMany(link => link.ContainerRoutes)
            .SequenceEqual(after.PeerLinks.SelectMany(link => link.ContainerRoutes)))
            return null;
        var change = new NetworkChange();
        var endpoints = before.Endpoints.ToDictionary(endpoint => endpoint.Id);
        foreach (var endpoint in after.Endpoints)
        {
            if (endpoints.Remove(endpoint.Id, out var was)
                && was with { HandOver = endpoint.HandOver, Interface = endpoint.Interface } != endpoint)
                return null;
            if (was != endpoint)
                change._arrived.Add(endpoint);
        }
        change._left.AddRange(endpoints.Values);
        if (!ReferenceEquals(before.ExtraNeighbours, after.ExtraNeighbours))
        {
            change._vipsAdded = [.. after.ExtraNeighbours.Except(before.ExtraNeighbours)];
            change._vipsRemoved = [.. before.ExtraNeighbours.Except(after.ExtraNeighbours)];
            // Any other MAC has FDB entries too.
            if (change._vipsAdded.Concat(change._vipsRemoved).Any(extra => extra.Mac != after.VipMac))
                return null;
        }
        if (ReferenceEquals(before.Remotes, after.Remotes))
            return change;
        var remotes = new Dictionary<MacAddress, RemoteEndpoint>(before.Remotes.Count);
        foreach (var remote in before.Remotes)
        {
            if (!remotes.TryAdd(remote.Mac, remote))
                return null;
        }
        foreach (var remote in after.Remotes)
        {
            if (!remotes.Remove(remote.Mac, out var was))
                change._come.Add(remote);
            else if (!was.Vtep.Equals(remote.Vtep)
                || !was.Addresses.SequenceEqual(remote.Addresses) || !Equals(was.By4, remote.By4) || !Equals(was.By6, remote.By6))
                return null;
        }
        change._gone.AddRange(remotes.Values);
        // What moves between this node and another has a port and a tunnel entry at times; only a comparison sorts that out.
        var here = before.Endpoints.Concat(change._arrived).Select(endpoint => endpoint.Mac).ToHashSet();
        return change._come.Concat(change._gone).Any(remote => here.Contains(remote.Mac)) ? null : change;
    }

    /// <summary>Writes what is new, then takes away what goes; what is gone already is fine.</summary>
    /// <returns>False when the network's own links are not there: it has to be compared as a whole.</returns>
    internal bool Write(Reconciliation report, OverlayNetwork network, NetworkNamespace netns)
    {
        if (_come.Count + _gone.Count + _left.Count + _vipsAdded.Count + _vipsRemoved.Count == 0)
            return true;
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        var links = new RouteLinks(socket);
        if (links.Get(NetworkReconciler.BridgeName) is not { } bridge || links.Get(NetworkReconciler.VxlanName) is not { } vxlan)
            return false;
        var ingress = network.Ingress is null ? 0 : links.Get(NetworkReconciler.IngressName)?.Index ?? 0;
        if (network.Ingress is not null && ingress == 0)
            return false;
        report.Send(network.Name, socket, Additions(bridge.Index, vxlan.Index, ingress));
        var ports = _left.Select(endpoint => links.Get(endpoint.HostInterface)).OfType<Link>();
        report.SendRemovals(network.Name, socket,
            [.. Removals(bridge.Index, vxlan.Index, ingress), .. ports.Select(port => RouteLinks.Deleting(port.Index))]);
        return true;
    }

    /// <param name="bridge">Index of the bridge.</param>
    /// <param name="vxlan">Index of the VXLAN device.</param>
    /// <param name="ingress">Index of the link to other nodes for what comes from outside; 0: nothing does.</param>
    internal List<RouteRequest> Additions(int bridge, int vxlan, int ingress = 0)
    {
        var requests = _vipsAdded.ConvertAll(vip => RouteNeighbours.Replacing(new Neighbour(bridge, vip.Address, vip.Mac)));
        foreach (var remote in _come)
        {
            requests.Add(
                RouteFdb.Replacing(new FdbEntry
                {
                    Interface = vxlan,
                    Mac = remote.Mac,
                    Vtep = remote.Vtep,
                    Flags = NeighbourFlags.Master | NeighbourFlags.Self,
                }));
            requests.AddRange(remote.Addresses.Select(address => RouteNeighbours.Replacing(new Neighbour(bridge, address, remote.Mac))));
            if (ingress != 0)
                requests.AddRange(IngressRoutes.To(remote, ingress).Select(RouteRoutes.Replacing));
        }
        return requests;
    }

    /// <inheritdoc cref="Additions"/>
    internal List<RouteRequest> Removals(int bridge, int vxlan, int ingress = 0)
    {
        var requests = new List<RouteRequest>();
        // An address that another endpoint or a service has by now keeps its new entry.
        var routed = _come.SelectMany(remote => remote.Addresses).ToHashSet<IPAddress>();
        var kept = routed.Concat(_vipsAdded.Select(vip => vip.Address)).ToHashSet();
        requests.AddRange(_vipsRemoved.Where(vip => !kept.Contains(vip.Address))
            .Select(vip => RouteNeighbours.Deleting(new Neighbour(bridge, vip.Address, vip.Mac))));
        foreach (var remote in _gone)
        {
            requests.AddRange(remote.Addresses.Where(address => !kept.Contains(address))
                .Select(address => RouteNeighbours.Deleting(new Neighbour(bridge, address, remote.Mac))));
            requests.Add(
                RouteFdb.Deleting(new FdbEntry { Interface = vxlan, Mac = remote.Mac, Vtep = remote.Vtep, Flags = NeighbourFlags.Self }));
            requests.Add(RouteFdb.Deleting(new FdbEntry { Interface = vxlan, Mac = remote.Mac, Flags = NeighbourFlags.Master }));
            if (ingress != 0)
                requests.AddRange(IngressRoutes.To(remote, ingress).Where(route => !routed.Contains(route.Destination.BaseAddress))
                    .Select(RouteRoutes.Deleting));
        }
        return requests;
    }
}
