using System.Globalization;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Flows;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>
/// UDP queries without an answer, and answers that say SERVFAIL. An answer over TCP may span segments, so it is not awaited.
/// </summary>
internal sealed class DnsRule : FindingRule
{
    private const long AnswerNs = 2_000_000_000;
    private const int ShortAnswerBytes = 16, LongAnswerBytes = 1200;
    private readonly RecentTable<(Flow Flow, int Id), Query> _queries;

    // When a socket last got a datagram that may answer any of its queries: one that is cut, fragmented, or several answers in one.
    private readonly RecentTable<Flow, long> _unreadableNs = new();
    private readonly RecentTable<(CaptureInterface Point, IPAddress Server), bool> _answering = new();

    public DnsRule(RuleContext context) : base(context) => _queries = new((key, query) => Judge(key.Flow, key.Id, query));

    public override bool HasOverflowed => _queries.HasOverflowed;

    public override void See(in CapturedPacket captured)
    {
        var packet = captured.Inner;
        if (packet.Dns is { Response: true, Rcode: "SERVFAIL" } failure && failure.Name.ToLowerInvariant() is var name)
            Log.Warning("dns.servfail", $"{name} {failure.Type}", $"DNS server {packet.Ip!.Source} answers SERVFAIL",
                $"see 'overlaynet dns query --explain {name}' on the node that answered", captured);
        if (packet is not { Udp: { } udp, Flow: { } flow })
            return;
        if (packet.Dns is { Response: false } question && udp.DestinationPort == TransportDecoder.DnsPort)
            SeeQuery(captured, flow, question);
        else if (udp.SourcePort == TransportDecoder.DnsPort)
            SeeAnswer(captured, flow, packet.Dns, udp);
    }

    public override void End() => _queries.ForgetAll();

    private void SeeQuery(in CapturedPacket captured, Flow flow, DnsMessage question)
    {
        if (_queries.TryGet((flow, question.Id), out var known)
            && (captured.Place != known.Place || captured.TimeNs - known.FirstNs < MinRepeatNs || !known.IsAnswered))
        {
            known.IsRepeated |= captured.Place == known.Place && captured.TimeNs - known.FirstNs >= MinRepeatNs;
            return;
        }
        _queries.Set((flow, question.Id), new Query(captured.Place, captured.TimeNs, question.Name, question.Type)
        {
            ShowsAnswer = Context.Filter is not { } filter || (filter.Accepts(EditedFrames.DnsResponse(captured, ShortAnswerBytes))
                && filter.Accepts(EditedFrames.DnsResponse(captured, LongAnswerBytes))),
        });
    }

    private void SeeAnswer(in CapturedPacket captured, Flow flow, DnsMessage? answer, UdpHeader udp)
    {
        // A filter may keep only the failures.
        if (answer?.Rcode is null or "NOERROR")
            _answering.Set((captured.Interface, flow.From.Address), true);
        if (answer?.Length != udp.PayloadLength)
            _unreadableNs.Set(flow.Reversed, captured.TimeNs);
        if (answer is null)
            return;
        // In merged files, a clock offset may put the answer first.
        if (_queries.TryGet((flow.Reversed, answer.Id), out var query))
            query.IsAnswered = true;
        else
            _queries.Set((flow.Reversed, answer.Id),
                new Query(captured.Place, captured.TimeNs, answer.Name, answer.Type) { IsAnswered = true });
    }

    private void Judge(Flow flow, int id, Query query)
    {
        var point = query.Place.Interface;
        if (query.IsAnswered || Context.ObservedNs(point, query.FirstNs) <= AnswerNs
            || (_unreadableNs.TryGet(flow, out var unreadableNs) && unreadableNs >= query.FirstNs))
            return;
        var example = $"{query.Type} {query.Name.ToLowerInvariant()}";
        var doubt = !query.ShowsAnswer ? FilterHidesReplies
            : point.Origin.HasDrops ? "the kernel dropped packets from the capture"
            : query.IsRepeated || point.IsTwoWay || (!point.WasFiltered && _answering.Contains((point, flow.To.Address))) ? null
            : "the capture may not include this server's replies";
        if (doubt is not null)
        {
            Log.Doubt(flow.To.ToString(), $"no answer was seen to DNS queries such as {example}, but {doubt}",
                "capture both directions at the client");
            return;
        }
        Log.Add(new Finding
        {
            Severity = "error",
            Check = "dns.no-answer",
            Object = flow.To.Address.ToString(),
            Message = $"DNS queries are not answered, such as {example} from {flow.From.Address}",
            Evidence = string.Create(CultureInfo.InvariantCulture,
                $"#{id} {example} from {flow.From} at {PacketText.TimeOf(query.FirstNs)}"),
            Remedy = "check that the DNS server is running and that UDP and TCP port 53 are open; run 'overlaynet doctor' on its node",
        }, query.Place);
    }

    private sealed record Query(CapturePlace Place, long FirstNs, string Name, string Type)
    {
        /// <summary>The filter would pass its answer.</summary>
        public bool ShowsAnswer { get; init; }

        public bool IsRepeated { get; set; }

        public bool IsAnswered { get; set; }
    }
}
