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
internal sealed class ServiceSelection(Service first, NetworkSelection network, string nodeId, Func<IPAddress, bool> isHost) : Selection
{
    // The kernel compares each packet with all of them.
    private const int MaxUnrelated = 64;

    // By the direction from client to server; null: undecided. A connection keeps its service when its backend is removed.
    private readonly RecentTable<Flow, bool?> _connections = new();
    private readonly FragmentDecisions _fragments = new();
    private readonly RecentPackets _selected = new();
    private ServiceAddresses? _latest;

    // Containers that have been backends during the capture, and may still have such connections.
    private readonly HashSet<string> _backends = [];

    private PerView<ServiceAddresses> Addresses => field ??= new(view =>
        (view.Snapshot.Services.FirstOrDefault(service => service.Id == first.Id)
            ?? view.Snapshot.Services.FirstOrDefault(service => service.Name == first.Name && service.NetworkId == network.In(view)?.Id))
        is { } service ? _latest = new ServiceAddresses(service, view, nodeId, _latest) : null);

    public override CaptureScope ScopeIn(ClusterView view)
    {
        var scope = network.ScopeIn(view);
        if (Addresses[view] is not { } addresses)
            return scope with { Missing = $"service {first.Name}" };
        var members = view.Snapshot.Endpoints.Where(endpoint => endpoint.NetworkId == addresses.Service.NetworkId).ToList();
        _backends.IntersectWith(members.Select(endpoint => endpoint.Id));
        _backends.UnionWith(members.Where(endpoint => endpoint.Serves(addresses.Service.Id)).Select(endpoint => endpoint.Id));
        return scope with
        {
            Caveat = addresses.HasBackends ? null : CaptureNotice.Info(CaptureNotice.Incomplete, $"service {first.Name}",
                "it had no usable backend for all or part of the capture; containers are then refused before any capture point"),
            HostFilter = addresses.HostFilter,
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
        var isOwn = _fragments.Of(packet) ?? _fragments.Remember(packet, Contains(captured, packet, Addresses[view], frame is not null));
        if (isOwn)
            _selected.Add(captured, packet);
        return isOwn;
    }

    private bool Contains(in CapturedPacket captured, DecodedPacket packet, ServiceAddresses? addresses, bool isInNetwork)
    {
        if (packet.Quoted is { Ip: not null } quoted)
            return Contains(captured, quoted, addresses, isInNetwork);
        if (packet.Flow is not { } flow)
            return isInNetwork && addresses is not null && Mentions(packet, addresses.IsOwn) && !Mentions(packet, addresses.IsOtherVip);
        bool? isOwn = null;
        var opens = packet.Tcp is { Opens: true };
        if (!opens && !_connections.TryGet(flow, out isOwn)
            && (_connections.TryGet(flow.Reversed, out isOwn) || IsReply(packet, addresses)))
            flow = flow.Reversed;
        // Another service's connection stays so, unless its server has become this service's backend too.
        // A UDP flow has no SYN, and continues when another service's backend gets its server's address.
        if (isOwn is { } known)
            return (known && packet.Tcp is not null) || addresses?.ClaimOn(flow.Protocol, flow.To, isHost) switch
            {
                Claim.Own => true,
                Claim.Other or Claim.OtherAnyPort => known && addresses.IsOwnVip(flow.From.Address),
                _ => known,
            };
        isOwn = addresses is null ? null : IsOwn(flow, addresses, isInNetwork);
        // The same packet after address translation. An equal datagram between untranslated addresses is another one.
        if (isOwn is null && (isInNetwork ? IsTranslated(flow.From) || IsTranslated(flow.To)
                : addresses?.ClaimOn(flow.Protocol, flow.To, isHost) == Claim.OwnAnyPort) && _selected.Contains(captured, packet))
            isOwn = true;
        if (isOwn is not null || opens)
            _connections.Set(flow, isOwn);
        return isOwn == true;
    }

    private static bool IsTranslated(SocketEnd end) => ObjectNames.IsTransit(end.Address) || ObjectNames.IsIngressNode(end.Address);

    /// <returns>Null: it is no service's.</returns>
    private bool? IsOwn(Flow request, ServiceAddresses addresses, bool isInNetwork)
    {
        var (client, server) = (request.From.Address, request.To.Address);
        var claim = addresses.ClaimOn(request.Protocol, request.To, isHost);
        if (!isInNetwork)
            return claim == Claim.Own ? true : null;
        if (addresses.IsOtherVip(server) || addresses.IsOtherVip(client))
            return false;
        if (addresses.IsOwnVip(server) || addresses.IsOwnVip(client))
            return true;
        return claim != Claim.None ? claim is Claim.Own or Claim.OwnAnyPort
            : addresses.IsOwn(server) || addresses.IsOwn(client) ? true
            : null;
    }

    /// <summary>For a connection whose SYN was not seen: the server is the end with a service's port, or else the lower port.</summary>
    private bool IsReply(DecodedPacket packet, ServiceAddresses? addresses)
    {
        if (packet.Tcp?.Flags.HasFlag(TcpFlags.Syn) == true)
            return true;
        var flow = packet.Flow!.Value;
        var (from, to) = (IsNamed(flow.From), IsNamed(flow.To));
        return from != to ? from : flow.From.Port < flow.To.Port;

        bool IsNamed(SocketEnd end) => addresses?.ClaimOn(flow.Protocol, end, isHost) >= Claim.Other;
    }
}
