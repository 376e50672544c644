using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Flows;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>Retransmissions to and from each server. A connection counts once, at the place that saw most of them.</summary>
internal sealed class RetransmissionRule : FindingRule
{
    // Linux probes for loss by repeating a segment now and then, also on a path that loses nothing.
    private const int MinRetransmissions = 3, MaxSegmentsForEach = 1000, MaxPlaces = 16;

    // Between the clocks of two files.
    private const long MaxOffsetNs = 10_000_000_000;
    private readonly RecentTable<Flow, Direction> _directions;
    private readonly RecentTable<SocketEnd, Total> _servers;

    // By first sequence number, which address translation leaves alone.
    private readonly RecentTable<uint, Transfer> _transfers = new();

    public RetransmissionRule(RuleContext context) : base(context) => (_directions, _servers) = (new((_, one) => Add(one)), new(Report));

    public override bool HasOverflowed => _directions.HasOverflowed;

    public override void See(in CapturedPacket captured)
    {
        if (captured.Inner is not { Tcp: { } tcp, Ip: { } ip, Flow: { } flow } || tcp.Flags.HasFlag(TcpFlags.Rst))
            return;
        var isSyn = tcp.Flags.HasFlag(TcpFlags.Syn);
        if (!_directions.TryGet(flow, out var direction)
            || (isSyn && direction.Transfer is { } known && known.Sequence != tcp.Sequence))
        {
            if (direction is not null)
                Add(direction);
            _directions.TryGet(flow.Reversed, out var reverse);
            _directions.Set(flow, direction = new Direction
            {
                IsToServer = isSyn ? tcp.Opens : !reverse?.IsToServer ?? flow.To.Port < flow.From.Port,
                Reverse = reverse,
            });
            reverse?.Reverse = direction;
        }
        direction.Segments++;
        if (tcp.ReportsDuplicate)
            direction.Reverse?.Transfer?.SeeDuplicateReport(captured.Place, ip.HopLimit);
        if (tcp.PayloadLength == 0 && !isSyn && !tcp.Flags.HasFlag(TcpFlags.Fin))
            return;
        direction.Transfer ??= TransferOf(captured, tcp.Sequence, direction.IsToServer ? flow.To : flow.From, direction.IsToServer);
        direction.CounterAt(captured.Place)?.See(ip, tcp, captured.TimeNs, direction.Reverse?.Segments ?? 0);
    }

    public override void End()
    {
        _directions.ForgetAll();
        _servers.ForgetAll();
    }

    private Transfer TransferOf(in CapturedPacket captured, uint sequence, SocketEnd server, bool isToServer)
    {
        var hopLimit = captured.Inner.Ip!.HopLimit;
        if (!_transfers.TryGet(sequence, out var transfer) || (transfer.Place == captured.Place && transfer.HopLimit == hopLimit)
            || captured.TimeNs - transfer.FirstNs > MaxOffsetNs)
            _transfers.Set(sequence, transfer = new Transfer(sequence, captured.Place, hopLimit, captured.TimeNs) { Server = server });
        // The real server is where requests are seen last, and replies first.
        else if (isToServer)
            transfer.Server = server;
        return transfer;
    }

    private void Add(Direction direction)
    {
        // Otherwise the other direction would keep a chain of forgotten ones alive.
        direction.Reverse = null;
        SegmentCounter? max = null;
        for (var counter = direction.Counters; counter is not null; counter = counter.Next)
            max = max is null || counter.Retransmissions > max.Retransmissions ? counter : max;
        if (max?.Unclear >= MinRetransmissions)
            Log.Doubt(direction.Transfer!.Server.ToString(), "some segments came late, and may have been reordered or retransmitted",
                "capture both directions, or capture at the sender");
        if (max is not { Retransmissions: > 0 })
            return;
        var (transfer, counted) = (direction.Transfer!, direction.Transfer!.Counted);
        if (max.Retransmissions <= counted.All)
            return;
        if (!_servers.TryGet(transfer.Server, out var total))
            _servers.Set(transfer.Server, total = new Total(max.Place.Interface));
        transfer.Counted = (max.Retransmissions, max.DataRetransmissions);
        total.All += max.Retransmissions - counted.All;
        total.Data += max.DataRetransmissions - counted.Data;
        (total.Needless, transfer.Needless) = (total.Needless + Math.Min(transfer.Needless, max.DataRetransmissions), 0);
        total.Segments += counted.All == 0 ? max.Fresh : 0;
    }

    private void Report(SocketEnd server, Total total)
    {
        if (total.All < MinRetransmissions || total.Data == 0)
            return;
        var lost = total.Data - total.Needless;
        var isFault = lost >= MinRetransmissions && lost * MaxSegmentsForEach >= total.Segments;
        Log.Add(new Finding
        {
            Severity = isFault ? "warning" : "info",
            Check = "tcp.retransmissions",
            Object = server.ToString(),
            Message = $"{Text.Number(total.All)} TCP segments were retransmitted"
                + (total.Point.Name.Length > 0 ? $", seen at capture point {total.Point.Name}" : "")
                + (total.Needless > 0 ? $"; the receiver already had {Text.Number(total.Needless)} of them" : ""),
            Evidence = $"the affected connections had {Text.Number(total.Segments)} other segments in those directions",
            Remedy = isFault
                ? "compare with other backends ('overlaynet service backends'); " +
                    "look for packet loss or an MTU problem on the path to this address"
                : null,
        }, place: null);
    }

    private sealed class Direction
    {
        public bool IsToServer { get; init; }

        public Direction? Reverse { get; set; }

        public Transfer? Transfer { get; set; }

        public long Segments { get; set; }

        /// <summary>The first of a linked list.</summary>
        public SegmentCounter? Counters { get; private set; }

        public SegmentCounter? CounterAt(CapturePlace place)
        {
            var (places, last) = (0, Counters);
            for (var counter = Counters; counter is not null; (places, last, counter) = (places + 1, counter, counter.Next))
            {
                if (!place.Repeats(counter.Place))
                    continue;
                counter.Place = place;
                return counter;
            }
            return places == MaxPlaces ? null : last is null ? Counters = new(place) : last.Next = new(place);
        }
    }

    /// <summary>One direction of a connection under all the addresses that it has on its path.</summary>
    private sealed record Transfer(uint Sequence, CapturePlace Place, int HopLimit, long FirstNs)
    {
        private (CapturePlace Place, int HopLimit) _reportedAt;

        /// <summary>Retransmitted segments that the receiver already had, and that are not yet in a total.</summary>
        public int Needless { get; set; }

        public SocketEnd Server { get; set; }

        public (int All, int Data) Counted { get; set; }

        public void SeeDuplicateReport(CapturePlace place, int hopLimit)
        {
            if (_reportedAt.Place.Interface is null || (place.Repeats(_reportedAt.Place) && hopLimit == _reportedAt.HopLimit))
                (_reportedAt, Needless) = ((place, hopLimit), Needless + 1);
        }
    }

    private sealed class Total(CaptureInterface point)
    {
        public CaptureInterface Point => point;

        public long All { get; set; }

        public long Data { get; set; }

        public long Needless { get; set; }

        public long Segments { get; set; }
    }
}
