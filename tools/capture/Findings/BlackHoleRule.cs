using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Flows;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>
/// MTU black holes (RFC 2923 section 2.1): a connection opens, and hangs at its first large segment. Before the hole, that segment is
/// retransmitted in vain. Behind it, the segment is never seen, but the sender's small packets show a gap in the sequence numbers.
/// </summary>
internal sealed class BlackHoleRule : FindingRule
{
    // A segment with less data fits IPv6's minimum MTU, and so every path.
    private const int MinLargeBytes = 1200, MinRetransmissions = 2, MaxWindow = 1 << 30;

    // Ordinary loss is repaired within this time.
    private const long MinStallNs = 1_000_000_000;
    private readonly RecentTable<Flow, Direction> _directions;

    public BlackHoleRule(RuleContext context) : base(context) => _directions = new(Report);

    public override bool HasOverflowed => _directions.HasOverflowed;

    public override void See(in CapturedPacket captured)
    {
        if (captured.Inner is not { Tcp: { } tcp, Flow: { } flow })
            return;
        _directions.TryGet(flow, out var sent);
        if (tcp.Flags.HasFlag(TcpFlags.Syn) && sent?.First != tcp.Sequence)
            _directions.Set(flow, sent = new Direction(tcp.Sequence, tcp.Opens));
        if (sent is null)
            return;
        _directions.TryGet(flow.Reversed, out var received);
        if (tcp.Flags.HasFlag(TcpFlags.Rst))
        {
            sent.End(captured.TimeNs);
            received?.End(captured.TimeNs);
            return;
        }
        if (tcp.Flags.HasFlag(TcpFlags.Ack))
            received?.Acknowledge(tcp.Acknowledgement);
        sent.Send(tcp, captured);
    }

    public override void End() => _directions.ForgetAll();

    private void Report(Flow flow, Direction direction)
    {
        if (direction is not { IsAcknowledged: true, Stall: { } stall } || stall.Point.Origin.HasDrops
            || stall is { IsGap: false, Retransmissions: < MinRetransmissions } || !Context.Covers(stall.Point, stall.SinceNs + MinStallNs))
            return;
        Log.Add(new Finding
        {
            Severity = Severity.Warning,
            Check = "tcp.mtu-black-hole",
            Object = (direction.IsToServer ? flow.To : flow.From).ToString(),
            Message = $"a connection hangs at the first large segment {(direction.IsToServer ? "to" : "from")} this server, " +
                "as in an MTU black hole",
            Evidence = stall.IsGap
                ? $"{Text.Number(stall.Bytes)} bytes from {flow.From} to {flow.To} are missing, but a later small packet arrived"
                : $"{Text.Number(stall.Bytes)} bytes from {flow.From} to {flow.To} were retransmitted, and never acknowledged",
            Remedy = "measure the path's MTU with 'overlaynet trace CONTAINER ADDRESS:PORT' or 'overlaynet doctor'",
        }, place: null);
    }

    /// <summary>Data that has been sent and not acknowledged.</summary>
    /// <param name="IsGap">The data itself was not seen.</param>
    private sealed record Stall(uint Sequence, int Bytes, bool IsGap, long SinceNs, CaptureInterface Point)
    {
        public int Retransmissions { get; set; }

        public long LastSentNs { get; set; } = SinceNs;
    }

    /// <summary>One direction of a connection, from its SYN until a large segment has arrived.</summary>
    private sealed class Direction(uint first, bool isToServer)
    {
        private uint _next = first + 1;
        private bool _isDone;

        public uint First { get; } = first;

        public bool IsToServer => isToServer;

        /// <summary>The capture has the receiver's packets too.</summary>
        public bool IsAcknowledged { get; private set; }

        public Stall? Stall { get; private set; }

        public void Send(TcpHeader tcp, in CapturedPacket captured)
        {
            if (_isDone || tcp.Flags.HasFlag(TcpFlags.Syn))
                return;
            var skipped = (int)(tcp.Sequence - _next);
            if (Stall is { } stall)
            {
                if (tcp.Sequence == stall.Sequence && tcp.PayloadLength > 0 && captured.TimeNs - stall.LastSentNs >= MinRepeatNs)
                    (stall.Retransmissions, stall.LastSentNs) = (stall.Retransmissions + 1, captured.TimeNs);
            }
            else if (tcp.PayloadLength > MinLargeBytes)
                Stall = new(tcp.Sequence, tcp.PayloadLength, IsGap: false, captured.TimeNs, captured.Interface);
            else if (skipped is > MinLargeBytes and < MaxWindow)
                Stall = new(_next, skipped, IsGap: true, captured.TimeNs, captured.Interface);
            else if (skipped + tcp.PayloadLength > 0)
                _next = tcp.Sequence + (uint)tcp.PayloadLength;
        }

        public void Acknowledge(uint next)
        {
            IsAcknowledged = true;
            // The receiver has data that is large, or that the capture has missed.
            if ((int)(next - (Stall?.Sequence ?? _next + MinLargeBytes)) > 0)
                (_isDone, Stall) = (true, null);
        }

        /// <summary>A reset leaves ordinary loss unrepaired too.</summary>
        public void End(long timeNs) => (_isDone, Stall) = (true, timeNs - Stall?.SinceNs >= MinStallNs ? Stall : null);
    }
}
