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
    private const int SynsThatProve = 3, MaxPoints = 16;

    // doctor probes this port and expects the refusal.
    private const int DiscardPort = 9;
    private readonly RecentTable<Flow, Attempt> _attempts;
    private readonly RecentTable<uint, Attempt> _latest = new();
    private readonly RecentTable<(CaptureInterface Point, SocketEnd Server), bool> _answering = new();

    public HandshakeRule(RuleContext context) : base(context) => _attempts = new(Judge);

    public override bool HasOverflowed => _attempts.HasOverflowed;

    public override void See(in CapturedPacket captured)
    {
        var packet = captured.Inner;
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
            own.IsDone = true;
        if (!_attempts.TryGet(flow.Reversed, out var attempt))
            return;
        if (isSynAck)
            _answering.Set((captured.Interface, flow.From), true);
        if (isReset)
            Refuse(captured, attempt, flow.Reversed, "RST");
        if (isSynAck)
            attempt.Answer(captured.Interface);
        else
            attempt.IsDone = true;
    }

    private void SeeSyn(in CapturedPacket captured, TcpHeader tcp, Flow flow)
    {
        if (_attempts.TryGet(flow, out var known))
        {
            if (known.Sequence == tcp.Sequence)
            {
                known.See(captured);
                return;
            }
            // The ports are used for another connection.
            Judge(flow, known);
        }
        // Address translation leaves the sequence number alone.
        if (_latest.TryGet(tcp.Sequence, out var original) && captured.TimeNs - original.LastNs < MinRepeatNs
            && captured.Place != original.Place && original.AnsweredAt is null && !original.IsDone)
        {
            original.See(captured);
            _attempts.Set(flow, original);
            return;
        }
        var filter = Context.Filter;
        var attempt = new Attempt(captured, tcp.Sequence)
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
        attempt.IsDone |= icmp.TimeExceeded && attempt.Syns == 1 && attempt.HopLimit < 32;
        attempt.IsUnreachable |= icmp.Unreachable;
    }

    private void Refuse(in CapturedPacket captured, Attempt attempt, Flow flow, string means)
    {
        if (attempt.IsDone || attempt.AnsweredAt is not null || flow.To.Port == DiscardPort)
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
    private bool IsCheckOfChangingBackend(Flow flow, Attempt attempt) => Context.Cluster is { } cluster
        && cluster.At(attempt.FirstNs).EndpointsAt[flow.From.Address].Any(client => client.Kind == EndpointKind.Node)
        && (cluster.WasRemoved(flow.To.Address, attempt.FirstNs)
            || cluster.At(attempt.FirstNs).EndpointsAt[flow.To.Address].Any(server =>
                server.State is EndpointState.Starting or EndpointState.Draining or EndpointState.Maintenance));

    private void Judge(Flow flow, Attempt attempt)
    {
        if (attempt.IsDone || flow != attempt.Flow)
            return;
        flow = flow with { To = attempt.Server };
        var isAnswered = attempt.AnsweredAt is not null;
        // After an answer, only a repeated SYN shows that the client did not get it.
        if (isAnswered ? attempt.Syns == attempt.SynsWhenAnswered || Context.ObservedNs(attempt.Place.Interface, attempt.LastNs) < 0
            : !attempt.IsUnreachable && Context.ObservedNs(attempt.Place.Interface, attempt.FirstNs) <= AnswerNs)
            return;
        if (Doubt(flow, attempt) is { } doubt)
            Log.Doubt(flow.To.ToString(), $"a connection from {flow.From.Address} was not seen to complete, but {doubt}",
                "capture both directions at the client, without a filter on flags");
        else
            Log.Add(isAnswered ? AnswerLost(flow, attempt) : NoAnswer(flow, attempt), attempt.Place);
    }

    /// <returns>Null: the connection has certainly failed.</returns>
    private string? Doubt(Flow flow, Attempt attempt)
    {
        if (Context.Cluster?.WasRemoved(flow.To.Address, attempt.FirstNs) == true)
            return "its server was removed at that time";
        if (IsCheckOfChangingBackend(flow, attempt))
            return "it is a health check of a backend that is not in service";
        if (attempt.Syns >= SynsThatProve || attempt.IsUnreachable)
            return null;
        if (attempt.Place.Interface.Origin.HasDrops)
            return "the kernel dropped packets from the capture";
        if (attempt.Syns > 1)
            return attempt.ShowsAck || (attempt.ShowsReply && attempt.AnsweredAt is null) ? null : "the filter hides the rest of it";
        return !attempt.ShowsReply ? FilterHidesReplies
            : attempt.Points.Exists(point => point.IsTwoWay || (!point.WasFiltered && _answering.Contains((point, flow.To)))) ? null
            : "the capture may not include this server's replies";
    }

    private static Finding AnswerLost(Flow flow, Attempt attempt) => new()
    {
        Severity = "error",
        Check = "tcp.answer-lost",
        Object = flow.To.ToString(),
        Message = $"the server's replies to {flow.From.Address} were last seen at {FindingLog.NameOf(attempt.AnsweredAt!)} and do not " +
            "reach the client, which retransmits its SYN",
        Evidence = $"{Text.Number(attempt.Syns)} SYNs from {flow.From}, answered by the server, but the client never sent the final ACK",
        Remedy = "run 'overlaynet doctor' on the client's node to find where replies are dropped; the path to the server works",
    };

    private static Finding NoAnswer(Flow flow, Attempt attempt)
    {
        var points = attempt.Points.ConvertAll(FindingLog.NameOf);
        return new()
        {
            Severity = "error",
            Check = "tcp.no-answer",
            Object = flow.To.ToString(),
            Message = $"SYNs from {flow.From.Address} are not answered; last seen at {points[^1]}",
            Evidence = $"{Text.Number(attempt.Syns)} SYNs from {flow.From}{(attempt.IsUnreachable ? ", and ICMP unreachable" : "")}",
            Remedy = !attempt.ShowsReply ? $"{FilterHidesReplies}; capture both directions to see whether the server sends any"
                : points.Count > 1 ? $"check the next hop after {points[^1]}; the SYNs passed {string.Join(", then ", points)}"
                : $"capture at the next hop after {points[^1]}, or run 'overlaynet trace' to {flow.To.Address}",
        };
    }

    private sealed class Attempt(CapturedPacket first, uint sequence)
    {
        /// <summary>Where its SYNs are counted.</summary>
        public CapturePlace Place { get; } = first.Place;

        public List<CaptureInterface> Points { get; } = [first.Interface];

        public uint Sequence => sequence;

        /// <summary>As it was first seen.</summary>
        public Flow Flow { get; } = first.Inner.Flow!.Value;

        /// <summary>After the last address translation.</summary>
        public SocketEnd Server { get; private set; } = first.Inner.Flow!.Value.To;

        public int HopLimit { get; } = first.Inner.Ip!.HopLimit;

        public long FirstNs { get; } = first.TimeNs;

        public long LastNs { get; private set; } = first.TimeNs;

        public int Syns { get; private set; } = 1;

        public int SynsWhenAnswered { get; private set; }

        /// <summary>The last point where an answer was seen.</summary>
        public CaptureInterface? AnsweredAt { get; private set; }

        /// <summary>The filter would pass the server's answer, and the client's ACK of it.</summary>
        public bool ShowsReply { get; init; }

        /// <inheritdoc cref="ShowsReply"/>
        public bool ShowsAck { get; init; }

        public bool IsUnreachable { get; set; }

        /// <summary>It was established or refused.</summary>
        public bool IsDone { get; set; }

        public void See(in CapturedPacket syn)
        {
            if (Points.Count < MaxPoints && !Points.Contains(syn.Interface))
            {
                Points.Add(syn.Interface);
                Server = syn.Inner.Flow!.Value.To;
            }
            if (syn.Place == Place && syn.TimeNs - LastNs >= MinRepeatNs)
                (Syns, LastNs) = (Syns + 1, syn.TimeNs);
        }

        public void Answer(CaptureInterface point) =>
            (SynsWhenAnswered, AnsweredAt) = (AnsweredAt is null ? Syns : SynsWhenAnswered, point);
    }
}
