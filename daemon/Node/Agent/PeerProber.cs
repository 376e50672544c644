using System.Collections.Immutable;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// Finds this node's route to each node of other data centres, and its MTU, by echoes through the tunnel. Their kernels answer, so a route
/// that works is used whatever their daemons and managers do. Silence is counted in rounds: a prober without a processor misses nothing.
/// </summary>
internal sealed class PeerProber(string nodeId, SnapshotFollower follower, PeerRoutesFile file, Action changed, EventLogger events,
    TimeProvider time)
{
    private const int MaxMissed = 4, ReceiveBufferBytes = 4 << 20;
    private const byte EchoRequest = 128, EchoReply = 129;

    // An echo is the IPv6 header, ICMPv6's header, the time, and padding.
    private const int IPv6Header = 40, TimeOffset = 8, SmallEcho = IPv6Header + TimeOffset + sizeof(long);

    // IPPROTO_IPV6, IPV6_MTU_DISCOVER and IPV6_PMTUDISC_PROBE: never fragment, and ignore a cached path MTU.
    private const int IPv6Level = 41, MtuDiscover = 23, Probe = 3;
    private static readonly TimeSpan Round = TimeSpan.FromMilliseconds(500);
    private Dictionary<(string Peer, string Node, ushort Route), Target> _targets = [];
    private readonly ChangeSignal _routesChanged = new();
    private int _changes;

    /// <summary>A new object only when something is different.</summary>
    public PeerRoutes Routes { get; private set; } = file.Read();

    /// <summary>How often <see cref="Routes"/> has changed.</summary>
    public int Changes => Volatile.Read(ref _changes);

    /// <summary>Completes at the next change of <see cref="Routes"/>.</summary>
    public Task Changed => _routesChanged.Next;

    /// <summary>Before it runs: this node cannot encrypt, and so reaches no peer.</summary>
    public void Disable() => Routes = PeerRoutes.WithoutTunnel;

    public Loop Loop => new("ways to data centres", ProbeOrWaitAsync) { WakeOn = () => [follower.Changed] };

    private async Task<TimeSpan> ProbeOrWaitAsync(CancellationToken stop)
    {
        if (!Routes.HasTunnel || PeerRoutes.PeersOf(follower.Current, nodeId).Count == 0)
            return Loop.UntilWoken;
        await (TunnelIdentity() is { } tunnel ? ProbeAsync(tunnel, stop) : Task.Delay(Round / 5, time, stop));
        return TimeSpan.Zero;
    }

    private (ulong, long)? TunnelIdentity() => ObjectNames.TunnelNetns(nodeId) is var name && NamedNamespaces.Exists(name)
        ? NetworkNamespace.Status(NamedNamespaces.PathOf(name))
        : null;

    /// <summary>For as long as the namespace is the same: the socket would keep a removed one alive.</summary>
    private async Task ProbeAsync((ulong, long) tunnel, CancellationToken stop)
    {
        using var netns = NamedNamespaces.OpenPinned(ObjectNames.TunnelNetns(nodeId));
        using var socket = netns.Run(() => new Socket(AddressFamily.InterNetworkV6, SocketType.Raw, ProtocolType.IcmpV6));
        (socket.Blocking, socket.ReceiveBufferSize) = (false, ReceiveBufferBytes);
        socket.SendBufferSize = ReceiveBufferBytes;
        socket.SetRawSocketOption(IPv6Level, MtuDiscover, BitConverter.GetBytes(Probe));
        // .NET refuses to receive on an unbound socket that has sent nothing, as when a peer has no nodes yet.
        socket.Bind(new IPEndPoint(IPAddress.IPv6Any, 0));
        var (request, reply) = (new byte[ushort.MaxValue], new byte[ushort.MaxValue]);
        while (TunnelIdentity() == tunnel && follower.Current is var snapshot && PeerRoutes.PeersOf(snapshot, nodeId) is [_, ..] peers)
        {
            _targets = (
                from peer in peers
                let routes = GatewayRoute.To(snapshot, peer)
                from node in peer.Site.Nodes
                from route in WorthProbing(peer, node, routes).Prepend(null)
                let key = (peer.Id, node.Id, Number: route?.Number ?? 0)
                let target = _targets.GetValueOrDefault(key) ?? NewTarget(peer, node, key.Number)
                select (key, target with { Peer = peer, Node = node, Gateways = route }))
                .ToDictionary();
            var self = snapshot.Nodes.GetValueOrDefault(nodeId);
            foreach (var target in _targets.Values)
            {
                target.Search = self is null || Routes.To(target.Peer, target.Node) != target.Route ? null
                    : OverlayMtu.OfTunnel(self.Address, self.UnderlayMtu) is var max && target.Search?.Max == max ? target.Search
                    : new PathMtuSearch(max);
            }
            await RoundAsync(socket, request, reply, stop);
            foreach (var target in _targets.Values)
                target.Search?.EndRound(isReachable: target.Missed == 0);
            Choose(snapshot.Revision);
        }
    }

    /// <summary>A route that is bound to no key is only for nodes of an earlier release.</summary>
    private IEnumerable<GatewayRoute?> WorthProbing(Peer peer, PeerNode node, List<GatewayRoute> routes) =>
        routes.Where(route => route.IsBound || Routes.To(peer, node) == route.Number || !routes.Exists(other => other.IsBound
            && other.UnboundNumber == route.Number && _targets.GetValueOrDefault((peer.Id, node.Id, other.Number))?.Missed == 0));

    /// <summary>Until its first answer, only the route that is in use counts as working.</summary>
    private Target NewTarget(Peer peer, PeerNode node, ushort route) =>
        new(peer, node, route) { Missed = Routes.To(peer, node) == route ? MaxMissed / 2 : MaxMissed };

    private async Task RoundAsync(Socket socket, byte[] request, byte[] reply, CancellationToken stop)
    {
        // A node answers only at its active key's address. It may have switched keys while no offer gets here.
        var byAddress = _targets.Values.SelectMany(target => target.Node.Tunnel.Keys(),
                (target, key) => (Target: target,
                    Address: TunnelAddresses.Of(target.Peer.Id, target.Node.Id, key.Generation, target.Route)))
            .ToLookup(one => one.Address, one => one.Target);
        foreach (var target in _targets.Values)
            target.Missed = Math.Min(target.Missed + 1, MaxMissed);
        // The small ones first: if the socket's buffer fills, they are not the ones that are lost.
        foreach (var targets in byAddress)
            Send(socket, request, targets.Key, SmallEcho);
        foreach (var targets in byAddress)
        {
            foreach (var size in targets.SelectMany(target => target.Search?.Probes() ?? []))
                Send(socket, request, targets.Key, size);
        }
        var anybody = new IPEndPoint(IPAddress.IPv6Any, 0);
        using var over = stop.WithTimeout(Round);
        try
        {
            while (true)
            {
                var received = await socket.ReceiveFromAsync(reply, anybody, over.Token);
                var (from, size) = (((IPEndPoint)received.RemoteEndPoint).Address, IPv6Header + received.ReceivedBytes);
                foreach (var target in reply[0] == EchoReply && size >= SmallEcho ? byAddress[from] : [])
                {
                    target.Answered(time.GetElapsedTime(BitConverter.ToInt64(reply, TimeOffset)).TotalMilliseconds);
                    target.Search?.Answered(size);
                }
            }
        }
        catch (OperationCanceledException) when (!stop.IsCancellationRequested)
        {
            // The round is over.
        }
    }

    private void Send(Socket socket, byte[] request, IPAddress to, int size)
    {
        // The kernel fills in the checksum. The time comes back.
        request[0] = EchoRequest;
        BitConverter.TryWriteBytes(request.AsSpan(TimeOffset), time.GetTimestamp());
        try
        {
            socket.SendTo(request.AsSpan(0, size - IPv6Header), new IPEndPoint(to, 0));
        }
        catch (SocketException)
        {
            // No device, route or key for it at the moment: an echo that is missed.
        }
    }

    /// <summary>A peer keeps its last MTU while none of its nodes answers, and it does not rise before all of them are measured.</summary>
    private ImmutableDictionary<string, int> TunnelMtus(IEnumerable<Target> chosen) => (
        from peer in chosen.GroupBy(target => target.Peer.Id)
        let before = Routes.TunnelMtus.GetValueOrDefault(peer.Key, int.MaxValue)
        let mtu = peer.Where(target => !target.IsSilent)
            .Select(target => target.Search?.Mtu is not { } found ? before : found < target.Search.Max ? found : int.MaxValue)
            .DefaultIfEmpty(before).Min()
        where mtu < int.MaxValue
        select KeyValuePair.Create(peer.Key, mtu)).ToImmutableDictionary();

    private void Choose(long revision)
    {
        // Direct where that answers. Senders spread over the gateways, each in an order of its own.
        var best = _targets.Values.GroupBy(target => (target.Peer.Id, target.Node.Id)).ToDictionary(node => node.Key, node => node
            .OrderBy(target => (target.IsSilent, target.RoundTripMs is null, target.Gateways?.Cost ?? 0,
                HashCode.Combine(node.Key, target.Gateways?.UnboundNumber)))
            .First());
        var chosen = best.ToImmutableDictionary(entry => entry.Key, entry => entry.Value.IsSilent ? null : (ushort?)entry.Value.Route);
        // A peer overtakes the one before it only by a clear margin, or jitter would move the traffic to and fro.
        var nearest = best.Values.Where(target => target is { IsSilent: false, RoundTripMs: not null }).GroupBy(target => target.Peer.Name)
            .OrderBy(peer => (peer.Min(target => target.RoundTripMs) + 10)
                * Math.Pow(1.2, Routes.ByDistance.TakeWhile(n => n != peer.Key).Count()))
            .Select(peer => peer.Key).ToImmutableList();
        var different = best.Where(entry => chosen[entry.Key] != Routes.To(entry.Value.Peer, entry.Value.Node)).ToList();
        var mtus = TunnelMtus(best.Values);
        var resized = best.Values.Select(target => target.Peer).DistinctBy(peer => peer.Id)
            .Where(peer => mtus.GetValueOrDefault(peer.Id) != Routes.TunnelMtus.GetValueOrDefault(peer.Id)).ToList();
        if (different.Count + resized.Count == 0 && nearest.SequenceEqual(Routes.ByDistance))
            return;
        Routes = new PeerRoutes(chosen, nearest) { TunnelMtus = mtus };
        Interlocked.Increment(ref _changes);
        _routesChanged.Set();
        changed();
        file.Write(Routes);
        foreach (var (key, target) in different)
            events(Kinds.Peer, "way", target.Peer.Name,
                $"route to peer node {target.Node.Name} changed; the route type is now {PeerRoutes.Word(chosen[key])}", revision);
        foreach (var peer in resized)
            events(Kinds.Peer, "mtu", peer.Name, mtus.TryGetValue(peer.Id, out var mtu)
                ? $"the path to the peer limits containers' packets to {OverlayMtu.InTunnel(mtu)} bytes"
                : "the path to the peer no longer limits the size of packets", revision);
    }

    private sealed record Target(Peer Peer, PeerNode Node, ushort Route)
    {
        /// <summary>Null: the route is direct.</summary>
        public GatewayRoute? Gateways { get; init; }

        /// <summary>Rounds since the last answer.</summary>
        public int Missed { get; set; }

        /// <summary>Null: the route is not in use.</summary>
        public PathMtuSearch? Search { get; set; }

        public bool IsSilent => Missed >= MaxMissed;

        /// <summary>Follows a shorter time at once and a longer one slowly: queues only ever add to the distance.</summary>
        public double? RoundTripMs { get; private set; }

        public void Answered(double ms) => (Missed, RoundTripMs) = (0, Math.Clamp(ms, 0, (RoundTripMs * 1.1) + 0.1 ?? double.MaxValue));
    }
}
