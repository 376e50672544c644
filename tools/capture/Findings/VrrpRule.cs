using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Flows;
using OverlayNet.Tools.Output;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>Advertisements: two lasting masters, gaps, settings that differ, packets that routers discard, and CARP.</summary>
internal sealed class VrrpRule : FindingRule
{
    private const int MaxRouters = 16, MaxPlaces = 16;
    private const long MaxClockOffsetNs = 3_000_000_000;
    private readonly HashSet<CaptureOrigin> _files = [];
    private readonly RecentTable<(int? Vlan, int? Vni, AddressFamily Family, int Vrid), List<Router>> _groups;

    public VrrpRule(RuleContext context) : base(context) => _groups = new((_, routers) => CheckLastGaps(routers));

    public override void See(in CapturedPacket captured)
    {
        if (captured.Inner is not { Vrrp: { } vrrp, Ip: { } ip } packet)
            return;
        if (vrrp.Carp)
        {
            Log.Warning("vrrp.carp", ip.Source.ToString(),
                $"{ip.Source} sends CARP, which uses the same IP protocol (112) and multicast group as VRRP",
                "keep CARP and VRRP on different segments, or give CARP another multicast group", captured);
            return;
        }
        if (!captured.Interface.Origin.IsLive)
            _files.Add(captured.Interface.Origin);
        var group = GroupOf(packet);
        if ((vrrp.Problem ?? PasswordProblem(vrrp, captured.TimeNs)) is { } problem)
            Discarded(captured, group, problem);
        var key = (VlanOf(packet), captured.Packet.Vxlan?.Vni, ip.Source.AddressFamily, vrrp.VirtualRouterId);
        if (!_groups.TryGet(key, out var routers))
            _groups.Set(key, routers = []);
        var router = routers.Find(known => known.Source.Equals(ip.Source));
        if (router is null)
        {
            if (routers.Count == MaxRouters)
                routers.Remove(routers.MinBy(known => known.LastNs)!);
            routers.Add(router = new Router(captured));
        }
        CheckGap(router, routers, captured.TimeNs - router.LastNs, captured);
        router.Advertise(captured);
        foreach (var rival in routers)
        {
            if (rival != router && router.Competes(rival))
                Compare(captured, group, router, rival);
        }
    }

    public override void End() => _groups.ForgetAll();

    // VLAN 0 only carries a priority.
    private static int? VlanOf(DecodedPacket packet) => packet.Ethernet?.Vlan is > 0 and var id ? id : null;

    private static string GroupOf(DecodedPacket packet) =>
        $"VRID {Text.Number(packet.Vrrp!.VirtualRouterId)}{(VlanOf(packet) is { } vlan ? $" in VLAN {Text.Number(vlan)}" : "")}";

    private string? PasswordProblem(VrrpMessage vrrp, long timeNs) =>
        vrrp is { Version: 2, Password: { } password, Addresses: [var address, ..] }
        && Context.Cluster is { } cluster && cluster.Knows(timeNs) && cluster.Around(timeNs).All(view => view.FloatingVipsAt[address].Any(
            vip => vip is { Mode: FloatingVipMode.Vrrp, Version: 2 } && vip.Vrid == vrrp.VirtualRouterId
                && !IsSame(vip.AuthPass, password)))
        ? "its password differs from the floating VIP's --auth-pass"
        : null;

    private static bool IsSame(string? configured, string sent) => configured is { Length: > VrrpPacket.AuthenticationLength }
        ? configured[..VrrpPacket.AuthenticationLength] == sent
        : (configured ?? "") == sent;

    private void Discarded(in CapturedPacket captured, string group, string problem) =>
        Log.Error("vrrp.packet", $"{group} from {captured.Inner.Ip!.Source}", $"routers discard this VRRP advertisement: {problem}",
            problem.StartsWith("hop limit", StringComparison.Ordinal)
                ? "check that the sender is a VRRP router on the same segment; advertisements must not cross a router"
                : "compare the VRRP version, password, checksum mode and other settings of both routers", captured);

    /// <summary>A router is silent while another one is master, so the capture must have been able to show both.</summary>
    private void CheckGap(Router router, List<Router> routers, long gapNs, in CapturedPacket evidence)
    {
        if (gapNs <= 3 * router.IntervalNs || router.HasReleased || router.IntervalNs == 0
            || routers.Exists(other => other.LastNs > router.LastNs && router.Competes(other)))
            return;
        var origin = evidence.Interface.Origin;
        if (origin.HasDrops || origin.InterruptedNs >= router.LastNs
            || (origin.FirstNs > router.LastNs && !Context.Covers(router.Seen.Interface, router.LastNs + gapNs)))
            return;
        if (!ShowsOtherRouters(evidence) || HasTurnedToUnicast(router))
        {
            Log.Doubt($"{GroupOf(evidence.Inner)} from {router.Source}",
                "its advertisements stopped, but a filter or unicast may hide those of the current master",
                "capture with --vip and without a filter, on a node that can hold the address");
            return;
        }
        Log.Warning("vrrp.gap", $"{GroupOf(evidence.Inner)} from {router.Source}",
            $"no VRRP advertisement for {Text.Number(gapNs / 1_000_000)} ms, although the interval is " +
                $"{Text.Number(router.IntervalNs / 1_000_000)} ms",
            "look for an overloaded host, a firewall that blocks IP protocol 112, or packet loss between the routers", evidence);
    }

    private bool HasTurnedToUnicast(Router router) => VrrpDecoder.IsMulticast(router.Seen.Inner.Ip!) && Context.Cluster is { } cluster
        && cluster.Around(router.LastNs)
            .Any(view => router.Last.Addresses.SelectMany(one => view.FloatingVipsAt[one]).Any(vip => vip.Unicast));

    // The other routers' addresses and priorities are not known, so any test of the sender or of the content may hide them.
    private bool ShowsOtherRouters(in CapturedPacket evidence) => !$"{Context.Filter?.Text} {evidence.Interface.Filter}"
        .Split(' ', '(', ')', '!').Any(word => word is "host" or "src" or "net" or "inbound" or "outbound" || word.Contains('['));

    /// <summary>A master that has fallen silent for longer than a backup needs to take over.</summary>
    private void CheckLastGaps(List<Router> routers)
    {
        foreach (var router in routers.Where(router => router.LastNs - router.MasterSinceNs > router.IntervalNs / 2))
        {
            if (Context.CoveredUntilNs(router.Seen.Interface) - router.LastNs is var gapNs && gapNs > 5 * router.IntervalNs)
                CheckGap(router, routers, gapNs, router.Seen);
        }
    }

    private void Compare(in CapturedPacket captured, string group, Router router, Router rival)
    {
        var intervalNs = Math.Max(router.IntervalNs, rival.IntervalNs);
        if (router.HasReleased || rival.HasReleased || router.LastNs - rival.LastNs > 4 * intervalNs)
            return;
        if (router.IntervalNs != rival.IntervalNs)
            Log.Warning("vrrp.interval", group, $"{rival.Source} advertises every {Text.Number(rival.IntervalNs / 1_000_000)} ms, " +
                $"{router.Source} every {Text.Number(router.IntervalNs / 1_000_000)} ms",
                    "give both routers the same advertisement interval",
                captured);
        // In an election or a preemption, the loser stops at the winner's first advertisement, or at worst at its second.
        var overlapNs = rival.LastNs - Math.Max(router.MasterSinceNs, rival.MasterSinceNs);
        // keepalived masters with different passwords advertise in turns, and never overlap.
        var passwordsDiffer = router.Last.Password is { } one && rival.Last.Password is { } other && one != other;
        if (intervalNs == 0 || (overlapNs < intervalNs * 3 / 2 && !(passwordsDiffer && router.LastNs - rival.LastNs < 2 * intervalNs)))
            return;
        if (_files.Count > 1 && !passwordsDiffer && overlapNs < MaxClockOffsetNs)
        {
            Log.Doubt(group, "two routers seem to have been master at once for a moment, but the files' clocks may differ",
                "read each file alone, or capture with --on, which corrects the clocks");
            return;
        }
        var pair = string.Join(" and ", new[] { rival.Source, router.Source }.Select(one => one.ToString()).Order(StringComparer.Ordinal));
        var cause = passwordsDiffer ? "; their passwords differ"
            : router.Last.Version != rival.Last.Version ? "; their VRRP versions differ"
            : "";
        Log.Error("vrrp.two-masters", group,
            $"{pair} both advertise as VRRP master, so both may hold the floating VIP (split brain){cause}",
            "run 'overlaynet floating-vip explain' on both nodes; check that IP protocol 112 is allowed between them, and that no other " +
                "router uses this VRID", captured);
        if (router.Last.Priority == rival.Last.Priority)
            Log.Warning("vrrp.priority", group, $"{pair} have the same VRRP priority {Text.Number(router.Last.Priority)}",
                "give each router a different priority", captured);
    }

    private sealed class Router(CapturedPacket first)
    {
        // Where it was heard by multicast on a known segment.
        private readonly HashSet<CapturePlace> _places = [];

        /// <summary>Its latest advertisement.</summary>
        public CapturedPacket Seen { get; private set; } = first;

        public IPAddress Source => Seen.Inner.Ip!.Source;

        public VrrpMessage Last => Seen.Inner.Vrrp!;

        public long LastNs => Seen.TimeNs;

        /// <summary>Since when it has advertised at every interval.</summary>
        public long MasterSinceNs { get; private set; } = first.TimeNs;

        public long IntervalNs => Last.IntervalCs * 10_000_000L;

        public bool HasReleased => Last.Priority == VrrpPacket.ReleasePriority;

        public void Advertise(in CapturedPacket captured)
        {
            if (HasReleased || captured.TimeNs - LastNs > IntervalNs * 3 / 2)
                MasterSinceNs = captured.TimeNs;
            Seen = captured;
            // The first version of the 'any' header names no interface, and the direction says nothing about the segment.
            if (_places.Count < MaxPlaces && VrrpDecoder.IsMulticast(captured.Inner.Ip!) && captured.Record.Link != LinkType.LinuxCooked)
                _places.Add(captured.Place with { CookedPlace = captured.Place.CookedPlace / 2 });
        }

        /// <summary>A VRID is unique only on its segment, and not even there for unicast routers.</summary>
        public bool Competes(Router other) => _places.Overlaps(other._places) || Last.Addresses.Any(other.Last.Addresses.Contains);
    }
}
