using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Flows;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>
/// TCP connections that are refused, that nobody answers, or whose answer does not reach the client. A missing packet proves a fault
/// only if the capture would have shown it. A client that keeps repeating its SYN proves one in any capture.
/// </summary>
internal sealed class HandshakeRule : FindingRule
{
    private const long AnswerNs = 1_000_000_000;
    private const int RepeatsThatProve = 2;

    // doctor probes this port and expects the refusal.
    private const int DiscardPort = 9;
    private readonly RecentTable<Flow, Handshake> _attempts;
    private readonly RecentTable<uint, Handshake> _latest = new();
    private readonly RecentTable<(CaptureInterface Point, SocketEnd Server), bool> _answering = new();
    private readonly RecentTable<CaptureInterface, bool> _showsMoreThanSyns = new();
    private CaptureInterface? _lastWithMore;

    public HandshakeRule(RuleContext context) : base(context) => _attempts = new((_, attempt) => Judge(attempt));

    public override bool HasOverflowed => _attempts.HasOverflowed;

    public override void See(in CapturedPacket captured)
    {
        var packet = captured.Inner;
        // A filter for SYNs often lets FINs and resets pass too.
        if (captured.Interface != _lastWithMore && ((packet.Tcp?.Flags ?? 0) & (TcpFlags.Syn | TcpFlags.Fin | TcpFlags.Rst)) == 0)
            _showsMoreThanSyns.Set(_lastWithMore = captured.Interface, true);
        if (packet is { Quoted.Flow: { Protocol: PortProtocol.Tcp } quoted, Icmp: { } icmp })
            SeeError(captured, icmp, quoted);
        else if (packet is { Tcp: { } tcp, Flow: { } flow })
            See(captured, tcp, flow);
    }

    public override void End() => _attempts.ForgetAll();

    private void See(in CapturedPacket captured, TcpHeader tcp, Flow flow)
    {
        if (tcp.Opens)
        {
            SeeSyn(captured, tcp, flow);
            return;
        }
        var (isSynAck, isReset) = (tcp.Flags.HasFlag(TcpFlags.Syn), tcp.Flags.HasFlag(TcpFlags.Rst));
        if (!isSynAck && _attempts.TryGet(flow, out var own))
            Complete(own, isReset);
        if (!_attempts.TryGet(flow.Reversed, out var attempt))
            return;
        if (isSynAck)
            _answering.Set((captured.Interface, flow.From), true);
        if (isReset)
            Refuse(captured, attempt, flow.Reversed, "RST");
        if (isSynAck)
            attempt.SeeAnswer(captured, MinRepeatNs);
        else
            Complete(attempt, isReset);
    }

    /// <summary>An outage that ends during the capture leaves no failed connection, only slow ones.</summary>
    private void Complete(Handshake attempt, bool isReset)
    {
        if (!attempt.IsDone && !isReset && attempt.Syns > 1)
            Log.Add(new Finding
            {
                Severity = attempt.Syns > RepeatsThatProve ? "warning" : "info",
                Check = "tcp.slow-connect",
                Object = attempt.Request.InOrder()[^1].To.ToString(),
                Message = $"connections need repeated SYNs, and open up to {Text.Seconds((attempt.LastNs - attempt.FirstNs) / 1e9)} late",
                Evidence = $"{Text.Number(attempt.Syns)} SYNs from {attempt.Client}, the first at {PacketText.TimeOf(attempt.FirstNs)}",
                Remedy = "look for an outage or packet loss at that time, or for a full listen queue on the server",
            }, attempt.Place, weight: attempt.Syns);
        attempt.IsDone = true;
    }

    private void SeeSyn(in CapturedPacket captured, TcpHeader tcp, Flow flow)
    {
        if (_attempts.TryGet(flow, out var known))
        {
            if (known.Sequence == tcp.Sequence)
            {
                known.SeeSyn(captured, MinRepeatNs);
                return;
            }
            // The ports are used for another connection.
            Judge(known);
        }
        // Address translation leaves the sequence number alone.
        if (_latest.TryGet(tcp.Sequence, out var original) && captured.TimeNs - original.LastNs < MinRepeatNs
            && (captured.Place != original.Place || captured.Inner.Ip!.HopLimit < original.Request.First.HopLimit)
            && !original.IsAnswered && !original.IsDone)
        {
            original.SeeSyn(captured, MinRepeatNs);
            _attempts.Set(flow, original);
            return;
        }
        var filter = Context.Filter;
        var attempt = new Handshake(captured)
        {
            ShowsReply = filter is null || (filter.Accepts(EditedFrames.Segment(captured, TcpFlags.Syn | TcpFlags.Ack, isReply: true))
                && filter.Accepts(EditedFrames.Segment(captured, TcpFlags.Rst | TcpFlags.Ack, isReply: true))),
            ShowsAck = filter is null || filter.Accepts(EditedFrames.Segment(captured, TcpFlags.Ack, isReply: false)),
        };
        _attempts.Set(flow, attempt);
        _latest.Set(tcp.Sequence, attempt);
    }

    private void SeeError(in CapturedPacket captured, IcmpMessage icmp, Flow quoted)
    {
        if (!_attempts.TryGet(quoted, out var attempt) || !(icmp.Unreachable || icmp.TimeExceeded))
            return;
        // Administratively prohibited, or port unreachable. A host that is merely unreachable has not answered.
        if (icmp.Unreachable && (icmp.V6 ? icmp.Code is 1 or 4 : icmp.Code is 2 or 3 or 9 or 10 or 13))
        {
            Refuse(captured, attempt, quoted, "ICMP");
            attempt.IsDone = true;
        }
        // One SYN whose hop limit runs out is a traceroute's.
        attempt.IsDone |= icmp.TimeExceeded && attempt.Syns == 1 && attempt.Request.First.HopLimit < 32;
        attempt.IsUnreachable |= icmp.Unreachable;
    }

    private void Refuse(in CapturedPacket captured, Handshake attempt, Flow flow, string means)
    {
        if (attempt.IsDone || attempt.IsAnswered || flow.To.Port == DiscardPort)
            return;
        if (IsCheckOfChangingBackend(flow, attempt))
        {
            Log.Doubt(flow.To.ToString(), "it refuses health checks, but it is starting, drained or being removed",
                "if it stays so, see 'overlaynet service backends'");
            return;
        }
        Log.Warning("tcp.refused", flow.To.ToString(), $"connections are refused ({means})",
            "check that the server listens on this port, that no firewall rejects the connection, " +
                "and that the service's target port is correct", captured);
    }

    /// <summary>A node checks a backend that is starting, drained or just gone, and the check's failure is how it finds out.</summary>
    private bool IsCheckOfChangingBackend(Flow flow, Handshake attempt) => Context.Cluster is { } cluster
        && cluster.At(attempt.FirstNs).EndpointsAt[flow.From.Address].Any(client => client.Kind == EndpointKind.Node)
        && (cluster.WasRemoved(flow.To.Address, attempt.FirstNs)
            || cluster.At(attempt.FirstNs).EndpointsAt[flow.To.Address].Any(server =>
                server.State is EndpointState.Starting or EndpointState.Draining or EndpointState.Maintenance
                || RuntimeStates.Of(server) is RuntimeState.Starting or RuntimeState.Stopping));

    private void Judge(Handshake attempt)
    {
        if (attempt.IsDone || !HasFailed(attempt))
            return;
        attempt.IsDone = true;
        var hops = attempt.Request.InOrder();
        var flow = new Flow(PortProtocol.Tcp, attempt.Client, hops[^1].To);
        // Points start and end at slightly different times, so the longest path is the true one.
        if (Doubt(flow, attempt, hops) is not { } doubt)
            Log.Add(attempt.IsAnswered ? AnswerLost(flow, attempt) : NoAnswer(flow, attempt, hops), hops[0].Place,
                weight: hops.Count + attempt.Answer.Length);
        else if (Log.HasRoomForDoubts())
            Log.Doubt(flow.To.ToString(), $"a connection from {flow.From.Address} was not seen to complete, but {doubt}",
                "capture both directions at the client, without a filter");
    }

    private bool HasFailed(Handshake attempt)
    {
        if (attempt.Repeats > 0 || attempt.IsAnswerRepeated || (attempt.IsUnreachable && !attempt.IsAnswered))
            return true;
        if (!Context.Covers(attempt.Place.Interface, attempt.LastNs + AnswerNs))
            return false;
        // A client with a short timeout does not repeat its SYN, but its own port shows that the answer never came.
        return !attempt.IsAnswered
            || (attempt.Place.Interface is { IsContainer: true } port && attempt.ShowsReply && !attempt.Answer.Passed(port.Name));
    }

    /// <returns>Null: the connection has certainly failed.</returns>
    private string? Doubt(Flow flow, Handshake attempt, List<Hop> hops)
    {
        if (Context.Cluster?.WasRemoved(flow.To.Address, attempt.FirstNs) == true)
            return "its server was removed at that time";
        if (IsCheckOfChangingBackend(flow, attempt))
            return "it is a health check of a backend that is not in service";
        if (attempt.Repeats >= RepeatsThatProve || attempt.IsUnreachable)
            return null;
        var point = attempt.Place.Interface;
        if (point.Origin.HasDrops)
            return KernelDropped;
        // Most filters hide a refusal by ICMP, after which Linux may still send a second SYN.
        if ((Context.Filter is not null || point.WasFiltered) && !(attempt.IsAnswered && attempt.Repeats > 0))
            return attempt.ShowsReply ? "the filter may hide the reply" : FilterHidesReplies;
        // One lost packet is no failed connection, so the capture must have been able to show the second attempt's success.
        if (attempt.Repeats > 0)
            return !attempt.ShowsAck ? "the filter hides the rest of it"
                : point.Origin.IsLive || _showsMoreThanSyns.Contains(point) ? null
                : "the capture may include nothing but SYNs";
        // A port scanner does not acknowledge the answer either.
        if (attempt.IsAnswered && attempt.Answer.InOrder()[^1] is var last && last.Point.Name == hops[0].Point.Name
            && last.Place.IsEncapsulated == hops[0].Place.IsEncapsulated)
            return "the server's answers left towards the client, which may have ignored them";
        return hops.Exists(hop => hop.Point.IsTwoWay || (!hop.Point.WasFiltered && _answering.Contains((hop.Point, hop.To)))) ? null
            : MayLackReplies;
    }

    private static Finding AnswerLost(Flow flow, Handshake attempt) => new()
    {
        Severity = "error",
        Check = "tcp.answer-lost",
        Object = flow.To.ToString(),
        Message = $"the server's replies to {flow.From.Address} were last seen at {attempt.Answer.LastName()} and do not " +
            $"reach the client{(attempt.Repeats > 0 ? ", which retransmits its SYN" : "")}",
        Evidence = $"{Text.Count(attempt.Syns, "SYN")} from {flow.From}, answered by the server, but the client never sent the final ACK",
        Remedy = "run 'overlaynet doctor' on the client's node to find where replies are dropped; the path to the server works",
    };

    private static Finding NoAnswer(Flow flow, Handshake attempt, List<Hop> hops)
    {
        var (names, last) = (hops.ConvertAll(hop => attempt.Request.NameOf(hop)), attempt.Request.LastName());
        var points = names.Where((name, index) => index == 0 || name != names[index - 1]).ToList();
        return new()
        {
            Severity = "error",
            Check = "tcp.no-answer",
            Object = flow.To.ToString(),
            Message = $"SYNs from {flow.From.Address} are not answered; last seen at {last}",
            Evidence = $"{Text.Count(attempt.Syns, "SYN")} from {flow.From}{(attempt.IsUnreachable ? ", and ICMP unreachable" : "")}",
            Remedy = !attempt.ShowsReply ? $"{FilterHidesReplies}; capture both directions to see whether the server sends any"
                : points.Count > 1 ? $"check the next hop after {last}; the SYNs passed {string.Join(", then ", points)}"
                : $"capture closer to the server, or run 'overlaynet trace' to {flow.To.Address}",
        };
    }
}
