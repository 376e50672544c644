using System.Collections.Immutable;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Vrrp;
using Route = OverlayNet.Kernel.Netlink.Route;

namespace OverlayNet.Daemon.Reachability;

/// <summary>
/// Probes the networks of this node's floating VIPs: whether the node is still connected to each, whether the addresses that another
/// member holds answer, and whether those that this node holds reach the gateway and have no other owner.
/// </summary>
internal sealed class SegmentProber(IClusterView cluster, FloatingVipRunner vips, ReachabilityStore store, TimeProvider time)
{
    // Most of these probes are broadcasts, so the floating VIPs' own addresses are probed only every 15 s while they are in order.
    private const int MaxProbes = 100, AddressPeriod = 5;

    private readonly ProbeSchedule<SegmentProbe> _schedule = new(MaxProbes);
    private readonly Dictionary<IPAddress, MacAddress> _macs = [];
    private List<SegmentProbes> _probes = [];
    private (List<Route> List, long ReadAt, TimeSpan Cost) _routes = ([], 0, TimeSpan.Zero);
    private volatile Dictionary<string, (bool? Gateway, bool? Members)> _segments = [];

    public Loop Loop => new("floating VIP probes", ProbeCycle.Period, ProbeAsync) { IsFixedRate = true };

    /// <summary>Whether the gateway and some other member answer on a floating VIP's interface; null: not known.</summary>
    public (bool? Gateway, bool? Members) SegmentOf(string vipId) => _segments.GetValueOrDefault(vipId);

    private static Node? HolderOf(Snapshot snapshot, FloatingVipInstance instance, string nodeId) =>
        instance.Holds ? snapshot.Nodes.GetValueOrDefault(nodeId)
        : instance.Fenced is { } fenced
            ? fenced.Node.Lease?.Record?.Holder is { } id && id != nodeId ? snapshot.Nodes.GetValueOrDefault(id) : null
        : instance.Plan.Peers.Select(snapshot.Nodes.GetValueOrDefault).FirstOrDefault(
            node => node?.VrrpSources?.Any(source => source.Address.Equals(instance.HeardMaster(BootClock.Now))) == true);

    private async Task ProbeAsync(CancellationToken stop)
    {
        var (snapshot, instances) = (cluster.Current, vips.Instances.ToList());
        if (instances.Count + _probes.Count == 0)
            return;
        using var netlink = NetlinkSocket.Open(NetlinkProtocol.Route);
        var host = HostView.Read(netlink);
        ReadRoutes(netlink);
        _probes =
        [
            .. from instance in instances
               let holder = HolderOf(snapshot, instance, cluster.NodeId)
               from vip in instance.Plan.Vips
               select SegmentProbes.Of(snapshot, cluster.NodeId, vip, instance.Plan, holder, host, _routes.List),
        ];
        var due = _schedule.NextCycle([.. _probes.SelectMany(Wanted).DistinctBy(probe => probe.Key)]);
        using var sender = new SegmentProbeSender(host, _macs, _probes.SelectMany(vip => vip.Gateways, (_, one) => one.Target).ToHashSet());
        await ProbeCycle.RunAsync(_schedule, due, sender, Publish, time, stop);
    }

    /// <summary>One route for each gateway. A router may have a million, so reading them gets a fixed share of the time.</summary>
    private void ReadRoutes(NetlinkSocket netlink)
    {
        if (time.GetElapsedTime(_routes.ReadAt) < _routes.Cost * 200)
            return;
        var started = time.GetTimestamp();
        var routes = new RouteRoutes(netlink).Dump()
            .Where(route => route is { Gateway: not null, Protocol: not VrrpInterface.VirtualProtocol })
            .DistinctBy(route => (route.Interface, route.Gateway, route.Destination.PrefixLength == 0)).ToList();
        _routes = (routes, started, time.GetElapsedTime(started));
    }

    private static IEnumerable<WantedProbe<SegmentProbe>> Wanted(SegmentProbes vip) =>
    [
        .. vip.Gateways.Concat(vip.Members).Select(probe => new WantedProbe<SegmentProbe>(probe, ProbeHistory.Up)),
        .. vip.Addresses.Append(vip.Holder).OfType<SegmentProbe>()
            .Concat(vip.GatewayPings.SelectMany(ping => new[] { ping.Floating, ping.Own }))
            .Select(probe => new WantedProbe<SegmentProbe>(
                probe, probe.Kind == SegmentProbeKind.Conflict ? ProbeHistory.Down : ProbeHistory.Up, IsUrgent: false, AddressPeriod)),
    ];

    private void Publish()
    {
        ProbeHistory Results(SegmentProbe probe) => _schedule[probe];
        _segments = _probes.ToDictionary(
            vip => vip.Vip.Id, vip => (SegmentProbes.Reaches(vip.Gateways, Results), SegmentProbes.Reaches(vip.Members, Results)));
        store.Update(table => table with
        {
            UnansweredVips =
                [.. _probes.Where(vip => vip.IsUnanswered(Results) || vip.IsIgnoredByGateway(Results)).Select(vip => vip.Vip.Id)],
            ContestedVips = (
                from vip in _probes
                from probe in vip.Addresses.Where(probe => probe.Kind == SegmentProbeKind.Conflict && Results(probe).IsUp).Take(1)
                select KeyValuePair.Create(vip.Vip.Id, new AddressConflict(probe.Target, _macs[probe.Target]))).ToImmutableDictionary(),
        });
    }
}
