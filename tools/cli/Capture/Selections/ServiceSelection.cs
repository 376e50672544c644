using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Flows;

namespace OverlayNet.Tools.Capture.Selections;

/// <summary>
/// The traffic of a service's VIPs, published ports and backends. A connection belongs to the service of its server, so a backend's
/// requests to another service are left out, and so are requests to another service that shares the container.
/// </summary>
internal sealed class ServiceSelection(Service first, NetworkSelection network, string nodeId, Func<IPAddress, bool> isLocal) : Selection
{
    // The kernel compares each packet with all of them.
    private const int MaxUnrelated = 64;

    private readonly PerView<ServiceAddresses> _addresses = new(view =>
        (view.Snapshot.Services.FirstOrDefault(service => service.Id == first.Id)
            ?? view.Snapshot.Services.FirstOrDefault(service => service.Name == first.Name && service.NetworkId == network.In(view)?.Id))
        is { } service ? new ServiceAddresses(service, view) : null);

    // By the direction from client to server. A connection that was the service's stays so when its backend is removed.
    private readonly RecentTable<Flow, bool> _connections = new();
    private readonly FragmentDecisions _fragments = new();

    // Containers that have been backends during the capture, and may still have such connections.
    private readonly HashSet<string> _backends = [];

    public override CaptureScope ScopeIn(ClusterView view)
    {
        var scope = network.ScopeIn(view);
        if (_addresses[view] is not { } addresses)
            return scope with { Missing = $"service {first.Name}" };
        var members = view.Snapshot.Endpoints.Where(endpoint => endpoint.NetworkId == addresses.Service.NetworkId).ToList();
        _backends.IntersectWith(members.Select(endpoint => endpoint.Id));
        _backends.UnionWith(members.Where(endpoint => endpoint.Serves(addresses.Service.Id)).Select(endpoint => endpoint.Id));
        return scope with
        {
            HostFilter = addresses.HostFilter,
            OnAllInterfaces = addresses.HostFilter is not null,
            // A container without a service may be about to join this one, and its first packets must not be lost.
            Unrelated =
            [
                .. members.Where(endpoint => endpoint.ServiceId is not null && !_backends.Contains(endpoint.Id))
                    .OrderBy(endpoint => endpoint.NodeId != nodeId).SelectMany(ClusterView.AddressesOf).Take(MaxUnrelated),
            ],
        };
    }

    public override bool Contains(in CapturedPacket captured, ClusterView view)
    {
        var frame = network.FrameOf(captured, view);
        if (frame is null && captured.Packet.Vxlan is not null)
            return false;
        var packet = frame ?? captured.Packet;
        return _fragments.Of(packet) ?? _fragments.Remember(packet, Contains(packet, _addresses[view], isInNetwork: frame is not null));
    }

    private bool Contains(DecodedPacket packet, ServiceAddresses? addresses, bool isInNetwork)
    {
        if (packet.Quoted is { Ip: not null } quoted)
            return Contains(quoted, addresses, isInNetwork);
        if (packet.Flow is not { } flow)
            return isInNetwork && addresses is not null && Mentions(packet, addresses.IsOwn) && !Mentions(packet, addresses.IsOtherVip);
        var (isOwn, opens) = (false, packet.Tcp is { Opens: true });
        if (!opens && !_connections.TryGet(flow, out isOwn)
            && (_connections.TryGet(flow.Reversed, out isOwn) || IsReply(packet, addresses)))
            flow = flow.Reversed;
        if (isOwn)
            return true;
        isOwn = addresses is not null && IsOwn(flow, addresses, isInNetwork);
        if (isOwn || opens)
            _connections.Set(flow, isOwn);
        return isOwn;
    }

    private bool IsOwn(Flow request, ServiceAddresses addresses, bool isInNetwork)
    {
        var (client, server) = (request.From.Address, request.To.Address);
        var claim = addresses.ClaimOn(request.Protocol, request.To, isLocal(server));
        if (!isInNetwork)
            return claim == Claim.Own;
        if (addresses.IsOtherVip(server) || addresses.IsOtherVip(client))
            return false;
        return addresses.IsOwnVip(server) || addresses.IsOwnVip(client) || claim is Claim.Own or Claim.OwnAnyPort
            || (claim == Claim.None && (addresses.IsOwn(server) || addresses.IsOwn(client)));
    }

    /// <summary>
    /// For a connection whose SYN was not seen: the server is the end with a service's port, or else with the lower port.
    /// </summary>
    private bool IsReply(DecodedPacket packet, ServiceAddresses? addresses)
    {
        if (packet.Tcp?.Flags.HasFlag(TcpFlags.Syn) == true)
            return true;
        var flow = packet.Flow!.Value;
        var (from, to) = (IsNamed(flow.From), IsNamed(flow.To));
        return from != to ? from : flow.From.Port < flow.To.Port;

        bool IsNamed(SocketEnd end) => addresses?.ClaimOn(flow.Protocol, end, isLocal(end.Address)) >= Claim.Other;
    }
}
