using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Selections;

/// <summary>Whose an address and port is. A later value takes precedence over an earlier one.</summary>
internal enum Claim
{
    None,

    /// <summary>A backend of another service that forwards every port.</summary>
    OtherAnyPort,
    OwnAnyPort,

    /// <summary>A port that another service names.</summary>
    Other,
    Own,
}

/// <summary>Which addresses and ports are one service's, and which are other services', in one state of the registry. Pure.</summary>
internal sealed class ServiceAddresses
{
    private const int MaxFormerAddresses = 10_000;
    private readonly Dictionary<IPAddress, List<PortClaim>> _claims = [];
    private readonly List<(PortClaim Ports, IPNetwork? On)> _published = [];
    private readonly HashSet<IPAddress> _own = [], _otherVips = [];
    private readonly List<string> _hostFilter = [];
    private readonly List<(Endpoint Endpoint, HostPorts Ports)> _containerPorts;
    private readonly ClusterView _view;
    private readonly string _nodeId;

    /// <param name="before">Of an earlier state. Clients may go on using the addresses that services had there.</param>
    public ServiceAddresses(Service service, ClusterView view, string nodeId, ServiceAddresses? before)
    {
        (Service, _view, _nodeId) = (service, view, nodeId);
        _containerPorts = [.. view.Snapshot.Endpoints.Where(endpoint => endpoint.ServiceId is not null)
            .OrderBy(endpoint => endpoint.NodeId != nodeId).SelectMany(HostPorts.Of, (endpoint, ports) => (endpoint, ports))];
        _hostFilter.AddRange(_containerPorts.Where(one => one.Endpoint.Serves(service.Id)).Select(one => FilterOf(OnHost(one.Ports))));
        foreach (var backends in ServiceBackends.OfAll(view.Snapshot))
        {
            AddPublished(backends.Service);
            if (backends.Service.NetworkId == service.NetworkId)
                AddBackends(backends);
        }
        foreach (var vip in view.Snapshot.Vips)
            AddFloating(vip);
        if (before is not null)
            KeepFormerAddresses(before);
    }

    public Service Service { get; }

    public bool HasBackends { get; private set; }

    /// <summary>The service's packets outside its network, as a pcap-filter(7) expression; null if it has none there.</summary>
    public string? HostFilter => _hostFilter.Count == 0 ? null : string.Join(" or ", _hostFilter.Distinct());

    /// <summary>A service VIP, a container or a peer's node: all its traffic is the service's, unless it is another service's.</summary>
    public bool IsOwn(IPAddress address) => _own.Contains(address);

    public bool IsOwnVip(IPAddress address) => address.Equals(Service.Vip4) || address.Equals(Service.Vip6);

    public bool IsOtherVip(IPAddress address) => _otherVips.Contains(address);

    /// <param name="isHost">Whether an address that the registry does not list is a node's.</param>
    public Claim ClaimOn(PortProtocol protocol, SocketEnd server, Func<IPAddress, bool> isHost)
    {
        var (best, published, address) = (Claim.None, Claim.None, server.Address);
        foreach (var ports in _claims.GetValueOrDefault(address) ?? [])
            best = ports.Has(protocol, server.Port) && ports.Claim > best ? ports.Claim : best;
        if (best >= Claim.Other || _view.EndpointsAt.Contains(address))
            return best;
        if (ObjectNames.IsTransit(address))
            return ClaimOnUplink(protocol, server.Port);
        foreach (var (ports, on) in _published)
        {
            if (ports.Has(protocol, server.Port) && on?.Contains(address) != false && ports.Claim > published)
                published = ports.Claim;
        }
        if (published != Claim.None)
            return IsNode(address, isHost) ? published : best;
        foreach (var (endpoint, ports) in _containerPorts)
        {
            if (OnHost(ports).Has(protocol, server.Port) && IsPublishedAt(address, endpoint.NodeId, ports, isHost))
                return ClaimOf(endpoint, ports, server.Port);
        }
        return best;
    }

    private static string FilterOf(PortClaim ports) =>
        FormattableString.Invariant($"portrange {ports.First}-{ports.First + ports.Count - 1}");

    private static PortClaim OnHost(HostPorts ports) => new(Claim.None, ports.Protocol, ports.Published, ports.Count);

    private bool IsNode(IPAddress address, Func<IPAddress, bool> isHost) =>
        _view.NodesAt.Contains(address) || _view.FloatingVipsAt.Contains(address) || isHost(address);

    /// <summary>A port that one container publishes on its own node belongs to the service of its target.</summary>
    private Claim ClaimOf(Endpoint endpoint, HostPorts ports, int port)
    {
        var target = new SocketEnd(ClusterView.AddressesOf(endpoint).First(), ports.Target + port - ports.Published);
        return endpoint.Serves(Service.Id) && ClaimOn(ports.Protocol, target, _ => false) is not (Claim.Other or Claim.OtherAnyPort)
            ? Claim.Own
            : Claim.Other;
    }

    /// <summary>
    /// Where services have the same port on different addresses, the node gives all but one of them another number on the uplink. That
    /// port is then nobody's, and its packets are recognised from their previous capture point.
    /// </summary>
    private Claim ClaimOnUplink(PortProtocol protocol, int port) =>
        _published.Where(one => one.Ports.Has(protocol, port)).Select(one => one.Ports.Claim)
            .Union(_containerPorts.Where(one => one.Endpoint.NodeId == _nodeId && OnHost(one.Ports).Has(protocol, port))
                .Select(one => ClaimOf(one.Endpoint, one.Ports, port))).ToList() is [var only] ? only : Claim.None;

    private bool IsPublishedAt(IPAddress address, string nodeId, HostPorts ports, Func<IPAddress, bool> isHost) =>
        !ports.IsOnAllAddresses ? address.Equals(ports.Address)
        : IsNode(address, isHost) && _view.NodesAt[address].All(node => node.Id == nodeId);

    private Claim ClaimOf(string? serviceId) => serviceId == Service.Id ? Claim.Own : Claim.Other;

    private void KeepFormerAddresses(ServiceAddresses before)
    {
        _otherVips.UnionWith(before._otherVips.Where(IsUnused).Take(MaxFormerAddresses));
        _own.UnionWith(before._own.Where(IsUnused).Take(MaxFormerAddresses));
        var former = before._claims.Where(one => IsUnused(one.Key) && !_claims.ContainsKey(one.Key));
        foreach (var (address, claims) in former.Take(MaxFormerAddresses))
        {
            // A removed external backend has other clients.
            if (claims.FindAll(ports => IsOwn(address) || ports.Claim is Claim.Other or Claim.OtherAnyPort) is [_, ..] kept)
                _claims[address] = kept;
        }

        bool IsUnused(IPAddress address) => !_view.EndpointsAt.Contains(address) && !_view.ServicesAt.Contains(address);
    }

    private void AddPublished(Service service)
    {
        foreach (var port in service.Ports.Where(port => port.Published != 0))
        {
            _published.Add((new PortClaim(ClaimOf(service.Id), port.Protocol, port.Published, port.Count), port.On));
            if (service.Id == Service.Id)
                _hostFilter.Add(FilterOf(_published[^1].Ports));
        }
    }

    private void AddFloating(FloatingVip vip)
    {
        foreach (var port in vip.Ports)
        {
            var ports = new PortClaim(ClaimOf(port.ServiceId ?? vip.ServiceId), port.Protocol, port.Port, port.Further + 1);
            // The host passes it on to the network's uplink.
            _published.Add((ports, ObjectNames.Transit4));
            foreach (var address in ClusterView.AddressesOf(vip))
                Add(address, ports, isOnHost: true);
        }
    }

    private void AddBackends(ServiceBackends backends)
    {
        var (service, claim) = (backends.Service, ClaimOf(backends.Service.Id));
        HasBackends |= claim == Claim.Own && backends.Eligible.Any();
        (claim == Claim.Own ? _own : _otherVips).UnionWith(ClusterView.AddressesOf(service));
        foreach (var address in ExportAddressesOf(service))
            Add(address, new PortClaim(claim, null, 0, PortClaim.AllPorts), isOnHost: false);
        foreach (var backend in backends.All)
        {
            var isExternal = backend.Origin == BackendOrigin.External;
            foreach (var address in backend.Addresses)
            {
                // An external backend's machine may do anything else besides.
                if (claim == Claim.Own && !isExternal)
                    _own.Add(address);
                if ((backend.OwnCheck ?? service.Health) is { Port: > 0 } check)
                    Add(address, new PortClaim(claim, null, check.Port, 1), isOnHost: isExternal);
                foreach (var ports in PortsOf(backend, service, claim))
                    Add(address, ports, isOnHost: isExternal);
            }
        }
    }

    /// <summary>Where peer clusters reach it, on any node.</summary>
    private IEnumerable<IPAddress> ExportAddressesOf(Service service) =>
        from peer in _view.Snapshot.Peers ?? []
        where peer.Numbers.ContainsKey(service.Id)
        from node in peer.NodeNumbers.Values
        let export = PeerAddress.Of(peer, ours: true, node, peer.Numbers[service.Id])
        from address in new[] { export.Ip4, export.Ip6 }
        select address;

    private static IEnumerable<PortClaim> PortsOf(Backend backend, Service service, Claim claim)
    {
        // A peer's node has a separate address for each export.
        if (backend.Remote is not null)
            return [new(claim, null, 0, PortClaim.AllPorts)];
        if (backend.Port != 0)
            return [new(claim, null, backend.Port, 1)];
        var named = service.Ports.Select(port => new PortClaim(claim, port.Protocol, port.Target, port.Count));
        return service.AllPorts || service.Ports.Count == 0
            ? named.Append(new(claim == Claim.Own ? Claim.OwnAnyPort : Claim.OtherAnyPort, null, 0, PortClaim.AllPorts))
            : named;
    }

    private void Add(IPAddress address, PortClaim ports, bool isOnHost)
    {
        if (!_claims.TryGetValue(address, out var claims))
            _claims[address] = claims = [];
        claims.Add(ports);
        // Only the port, so that the kernel already passes the first packets of a backend that is added.
        if (isOnHost && ports.Claim == Claim.Own)
            _hostFilter.Add(FilterOf(ports));
        else if (isOnHost && ports.Claim == Claim.OwnAnyPort)
            _hostFilter.Add($"host {address}");
    }

    /// <param name="Protocol">Null: both.</param>
    private readonly record struct PortClaim(Claim Claim, PortProtocol? Protocol, int First, int Count)
    {
        public const int AllPorts = 65536;

        public bool Has(PortProtocol protocol, int port) => (Protocol ?? protocol) == protocol && port >= First && port < First + Count;
    }
}
