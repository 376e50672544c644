using System.Collections.Concurrent;
using System.Globalization;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Tests the overlay path to every other node: reachability, loss, full-sized packets and TCP checksums.</summary>
internal sealed class PathChecks(CheckupInput input)
{
    private static readonly DoctorCheck Check = DoctorChecks.VxlanPath;
    private const int MaxLossMeasurements = 32;

    // Networks share the tunnel to a node, so one fault there is followed once.
    private readonly ConcurrentDictionary<(string NodeId, bool Encrypted), (OverlayPath Path, Lazy<ProbeVerdict> Verdict)> _followed = [];

    // The nodes that were seen to drop a probe themselves.
    private readonly ConcurrentDictionary<string, bool> _droppedBy = [];

    private string Self => input.Node.Name;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var paths = OverlayPath.All(input).ToList();
        var measured = paths.DistinctBy(path => path.Tunnel).Shuffle().Take(MaxLossMeasurements).ToHashSet();
        var checks = new PathChecks(input);
        var found = SideBySide.Run(paths, path => checks.Test(path, measured.Contains(path))).OfType<Diagnosed>()
            .DistinctBy(one => (one.Finding.Check, one.Finding.Object)).GroupBy(one => one.Finding.Check);
        List<string> peers = [.. paths.Select(path => path.Peer.Name).Distinct()];
        return [.. found.SelectMany(alike => checks.BlameSelfIfAllFail([.. alike], peers)), .. checks.OwnRules()];
    }

    /// <summary>Which direction is lost, by what both nodes counted.</summary>
    /// <returns>For the message, for the evidence, and the direction to open.</returns>
    public static (string Lost, string Counted, string Open) Lost(PathReport? counts, string self, string node)
    {
        if (counts is null)
            return ("", "", $"in both directions between {self} and {node}");
        var counted = string.Create(CultureInfo.InvariantCulture,
            $"; test packets received: {counts.There} of {counts.Sent} from {self} to {node}, " +
            $"{counts.Back} of {counts.Sent} from {node} to {self}");
        return (counts.There, counts.Back) switch
        {
            (0, > 0) => ($": packets from {self} to {node} are lost, but the reverse direction works", counted, $"from {self} to {node}"),
            ( > 0, 0) => ($": packets from {node} to {self} are lost, but the reverse direction works", counted, $"from {node} to {self}"),
            (0, 0) => (": packets are lost in both directions", counted, $"in both directions between {self} and {node}"),
            _ => (": ping is blocked, but other packets pass", counted, $"and ICMP echo in both directions between {self} and {node}"),
        };
    }

    private Diagnosed? Test(OverlayPath path, bool measuresLoss)
    {
        using var netns = NamedNamespaces.OpenPinned(path.View.Netns);
        int Measure() => LossProbe.Measure(netns, path.From, path.To);
        var (pings, connects, lost) = (false, false, 0);
        SideBySide.Run(
            () => pings = Attempt.Echo(netns, path.From, path.To, ProbeSender.EchoBytes),
            () => connects = Attempt.IsAnswered(netns, path.From, path.To, LossProbe.Port),
            () => lost = measuresLoss ? Measure() : 0);
        // Measured twice: a path that comes up or goes away during the test is not lossy.
        var found = IsPartial(lost) && Measure() is var again && IsPartial(again) ? Lossy(path, lost + again)
            : !connects && (!measuresLoss || lost == LossProbe.Count) ? (pings ? NoTcp(path) : Down(path))
            : pings && path.MtuFrom(input.Node.Self) is > 0 and var size && !Attempt.Echo(netns, path.From, path.To, size)
                ? TooLarge(path, size)
            : null;
        return found is not null && input.Remains(path.View, path.Other) ? found : null;

        static bool IsPartial(int count) => count is >= LossProbe.MinLost and < LossProbe.Count;
    }

    private Diagnosed? Down(OverlayPath path)
    {
        var (node, isReachable) = (path.Peer.Name, new Lazy<bool>(() => input.Probes.Remote.IsReachable(path.Peer)));
        var (verdict, counts, underlay) = (default(ProbeVerdict)!, default(PathReport), false);
        SideBySide.Run(
            () => verdict = FollowOnce(path),
            () => counts = isReachable.Value && path.View.Own is not null
                ? input.PathTo(node, path.View.Network.Name, path.To.AddressFamily == AddressFamily.InterNetworkV6 ? 6 : 4)
                : null,
            () => underlay = isReachable.Value
                || ProbeSender.Send(input.Node.Host, new(ProbeProtocol.Icmp, null, path.Peer.Address)) == SendOutcome.Answered);
        // A drained node that answers nothing was switched off just now.
        if (verdict.IsAnswered || (path.Peer.Availability == NodeAvailability.Drain && !isReachable.Value))
            return null;
        var (lost, counted, open) = Lost(counts, Self, node);
        // That node's own checks explain a tunnel that cannot start, and are all that an earlier release offers.
        var theirs = counts is not null && verdict is { MissedBy: null, Cause: null or { IsBareReason: true } }
            ? input.Theirs(node)?.FirstOrDefault(finding => Causes.StopsOverlay(finding, Self))
            : null;
        return Check.Diagnose(path.Name,
            $"{path.To} on node {node} does not answer through VXLAN{lost}{(underlay ? "" : ", and its host does not answer either")}" +
                (theirs is null ? "" : $"; on {node}: {theirs.Message}"),
            $"{verdict.Evidence}{counted}{(underlay ? "" : $"; underlay address {path.Peer.Address} does not answer either")}" +
                (theirs?.Evidence is { } evidence ? $"; {node}: {evidence}" : ""),
            theirs is not null ? $"on {node}: {theirs.Remedy}" : verdict.RemedyOn(Self) ?? (!underlay
                ? $"check that {node} is running and reachable at {path.Peer.Address}, and that the route to it is the right one" +
                    // Only the managers know that no other node reaches it either.
                    (path.Peer.State == NodeState.Down ? $"; if it is meant to stay off, run 'overlaynet node drain {node}'" : "")
                : verdict.HasLeftHost || (path.View.Network.Encrypted && verdict.Leg is { HasLeft: true })
                    ? $"check that the route{(verdict.Missing.Count == 0 ? "" : $", the firewall of {node}")} and the network between " +
                        $"the hosts pass UDP port {Text.Number(path.Port)} {open}"
                    : $"run 'overlaynet doctor' on {node} too, and look just after the point where the packet was last seen"))
            .Concerning(About(path, verdict, underlay));
    }

    private Diagnosed Lossy(OverlayPath path, int lost)
    {
        const int sent = 2 * LossProbe.Count;
        var verdict = input.Probes.Follow(DoctorChecks.VxlanLoss.Id, path.Echo, path.Route, ProbeSender.SendBurst, isPartial: true);
        return DoctorChecks.VxlanLoss.Diagnose(path.Name,
            $"{Text.Percent((double)lost / sent)} of the packets to and from node {path.Peer.Name} are lost",
            $"{Text.Number(lost)} of {Text.Number(sent)} test packets got no reply; " + (verdict.Cause is not null ? verdict.Evidence
                : string.Join("; ", verdict.Missing.DefaultIfEmpty("neither node was seen to drop a probe"))),
            verdict.RemedyOn(Self)
                ?? "check the counters of both hosts ('ip -s link', 'tc -s qdisc') and the links and switches between them")
            .Concerning(About(path, verdict))
            .WarningIf(lost < sent / 10);
    }

    private Diagnosed? TooLarge(OverlayPath path, int size)
    {
        var verdict = input.Probes.Follow(DoctorChecks.VxlanMtu.Id, path.Echo, path.Route,
            (netns, probe) => ProbeSender.Send(netns, probe, echoBytes: size));
        return verdict.IsAnswered ? null : DoctorChecks.VxlanMtu.Diagnose(path.Name,
            $"packets of {Text.Number(size)} bytes do not reach node {path.Peer.Name}, but small packets do", verdict.Evidence,
            verdict.Cause is { IsRule: true } ? verdict.RemedyOn(Self)!
                : path.Peer.UnderlayMtu is > 0 and var mtu && mtu < size
                    ? $"raise the underlay MTU of {path.Peer.Name}, which is {Text.Number(mtu)}, " +
                        "or re-create the network with a smaller --mtu"
                : "re-create the network with a smaller --mtu, or raise the MTU of the switches and routers between the nodes")
            .Concerning(About(path, verdict));
    }

    private Diagnosed? NoTcp(OverlayPath path)
    {
        var verdict =
            input.Probes.Follow(DoctorChecks.VxlanChecksum.Id, new(ProbeProtocol.Tcp, path.From, path.To, LossProbe.Port), path.Route,
            (netns, probe) =>
                ProbeSender.Send(netns, probe) is var outcome && outcome == SendOutcome.Refused ? SendOutcome.Answered : outcome);
        return verdict.IsAnswered ? null : DoctorChecks.VxlanChecksum.Diagnose(path.Name,
            $"ping reaches node {path.Peer.Name} through VXLAN, but TCP does not", verdict.Evidence,
            verdict.Cause is { IsBareReason: false } ? verdict.RemedyOn(Self)!
                : $"ip netns exec {path.View.Netns} ethtool -K {ObjectNames.Tunnel} tx off (rules out faulty checksum offload; " +
                    "do the same on the underlay interface, and on both nodes)")
            .Concerning(About(path, verdict));
    }

    private List<string> About(OverlayPath path, ProbeVerdict verdict, bool hostAnswers = true)
    {
        if (verdict is { Cause: not null, Leg: { } leg })
            _droppedBy[leg.Node] = true;
        List<string> subjects = [Subjects.Node(path.Peer.Name), .. verdict.About];
        if (!hostAnswers)
            subjects.Add(Subjects.HostUnreachable);
        if (!hostAnswers && path.Peer.Role == NodeRole.Manager)
            subjects.Add(Subjects.Managers);
        return subjects;
    }

    /// <summary>Paths to all other nodes that fail in the same way are one fault, unless one of those nodes is a cause.</summary>
    private IEnumerable<Diagnosed> BlameSelfIfAllFail(List<Diagnosed> alike, List<string> peers) => peers.Count > 1
        && peers.TrueForAll(peer => !_droppedBy.ContainsKey(peer) && alike.Exists(one => one.Finding.About!.Contains(Subjects.Node(peer))))
            ? alike.Select(one => one.Concerning(Subjects.Node(Self)))
            : alike;

    private ProbeVerdict FollowOnce(OverlayPath path)
    {
        ProbeVerdict Follow() => input.Probes.Follow(Check.Id, path.Echo, path.Route);
        var (first, verdict) = _followed.GetOrAdd(path.Tunnel, (path, new(Follow)));
        return first.Name == path.Name || verdict.Value.Leg is { IsTunnelled: true } ? verdict.Value : Follow();
    }

    /// <summary>One rule of this host is one fault, however many nodes it cuts off.</summary>
    private IEnumerable<Diagnosed> OwnRules() =>
        from followed in _followed.Values
        let verdict = followed.Verdict.Value
        where verdict.IsHostRuleOf(Self)
        orderby followed.Path.Peer.Name
        group (followed.Path, verdict.About) by (verdict.Leg!.IsReply, verdict.Evidence, verdict.Cause!.Remedy,
            followed.Path.View.Network.Encrypted) into rule
        select TunnelFirewall.Blocked(rule.Key.Encrypted, rule.First().Path.Port, rule.Key.IsReply, rule.Select(one => one.Path.Peer),
            rule.Key.Evidence, rule.Key.Remedy).Concerning(rule.First().About);
}
