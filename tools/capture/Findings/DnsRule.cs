using System.Globalization;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Flows;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>
/// UDP queries without an answer, and answers that say SERVFAIL. An answer over TCP may span segments, so it is not awaited.
/// </summary>
internal sealed class DnsRule : FindingRule
{
    private const long AnswerNs = 2_000_000_000, MaxRetryNs = 6_000_000_000;
    private readonly RecentTable<(Flow Flow, int Id), Exchange> _queries;

    // When a socket last got a datagram that may answer any of its queries: one that is cut, fragmented, or several answers in one.
    private readonly RecentTable<Flow, long> _unreadableNs = new();
    private readonly RecentTable<(CaptureInterface Point, SocketEnd Server), bool> _answering = new();

    public DnsRule(RuleContext context) : base(context) => _queries = new((key, exchange) => Judge(key.Flow, key.Id, exchange.Open));

    public override bool HasOverflowed => _queries.HasOverflowed;

    public override void See(in CapturedPacket captured)
    {
        var packet = captured.Inner;
        if (packet.Dns is { Response: true, Rcode: "SERVFAIL" } failure && failure.Name.ToLowerInvariant() is var name)
            Log.Warning("dns.servfail", $"{name} {failure.Type}", $"DNS server {packet.Ip!.Source} answers SERVFAIL",
                $"see 'overlaynet dns query --explain {name}' on the node that answered", captured);
        if (packet is not { Udp: { } udp, Flow: { } flow })
            return;
        if (packet.Dns is { Response: false, Name.Length: > 0 } question && TransportDecoder.IsDnsPort(udp.DestinationPort))
            SeeQuery(captured, flow, question);
        else if (TransportDecoder.IsDnsPort(udp.SourcePort))
            SeeAnswer(captured, flow, packet.Dns, udp);
    }

    public override void End() => _queries.ForgetAll();

    private static string Evidence(Flow flow, int id, Query query) => string.Create(CultureInfo.InvariantCulture,
        $"#{id} {query.Type} {query.Name.ToLowerInvariant()} from {flow.From} at {PacketText.TimeOf(query.FirstNs)}");

    private void SeeQuery(in CapturedPacket captured, Flow flow, DnsMessage question)
    {
        // A client may use its port and ID again.
        if (_queries.TryGet((flow, question.Id), out var known)
            && (known.Open is not null || captured.Interface != known.AnsweredAt || captured.TimeNs - known.AnsweredNs < MinRepeatNs))
        {
            known.Open?.SeeQuery(captured);
            return;
        }
        _queries.Set((flow, question.Id), new Exchange(new Query(captured, question)
        {
            ShowsAnswer = Context.Filter is not { } filter || (!filter.TestsContent && filter.Accepts(EditedFrames.Reply(captured))),
            // A port filter matches no IPv6 fragment, and EDNS allows an answer that needs fragments.
            MayHideLargeAnswer = question.AdditionalCount > 0 && (Context.Filter is not null || captured.Interface.WasFiltered)
                && captured.Inner.Ip!.Source.AddressFamily == AddressFamily.InterNetworkV6,
            WasAnsweredBefore = known.AnsweredAt is not null && captured.TimeNs - known.AnsweredNs < MaxRetryNs,
        }));
    }

    private void SeeAnswer(in CapturedPacket captured, Flow flow, DnsMessage? answer, UdpHeader udp)
    {
        // A filter may keep only the failures.
        if (answer?.Rcode is null or "NOERROR")
            _answering.Set((captured.Interface, flow.From), true);
        if (answer?.Length != udp.PayloadLength)
            _unreadableNs.Set(flow.Reversed, captured.TimeNs);
        if (answer is null || (_queries.TryGet((flow.Reversed, answer.Id), out var known) && known.Open?.SeeAnswer(captured) != true))
            return;
        // Also without a query: in merged files, a clock offset may put the answer first.
        _queries.Set((flow.Reversed, answer.Id), new Exchange(null, captured.Interface, captured.TimeNs));
        if (known.Open is { } query && (query.IsRepeated || captured.TimeNs - query.FirstNs > AnswerNs))
            ReportSlow(captured, flow.Reversed, answer.Id, query);
        else if (known.Open is { WasAnsweredBefore: true })
            Log.Doubt(flow.From.ToString(), $"{flow.To.Address} repeats DNS queries that were answered, so the answers may not reach it",
                "capture at the client");
    }

    private void ReportSlow(in CapturedPacket answer, Flow flow, int id, Query query)
    {
        var (point, delayNs) = (query.Place.Interface, answer.TimeNs - query.FirstNs);
        if (!query.ShowsAnswer || point.Origin.HasDrops || (answer.Interface != point && !answer.Interface.Continues(point)))
            return;
        Log.Add(new Finding
        {
            Severity = delayNs > AnswerNs ? "warning" : "info",
            Check = "dns.slow",
            Object = flow.To.Address.ToString(),
            Message = $"DNS answers take up to {Text.Seconds(delayNs / 1e9)}{(query.IsRepeated ? ", and the client asks again" : "")}",
            Evidence = Evidence(flow, id, query),
            Remedy = "look for packet loss on the path to this server, or for a slow upstream server",
        }, query.Place, weight: (int)(delayNs / 1_000_000));
    }

    private void Judge(Flow flow, int id, Query? query)
    {
        if (query is null || (query.RepeatedAfterNs < AnswerNs && !Context.Covers(query.Place.Interface, query.FirstNs + AnswerNs))
            || (_unreadableNs.TryGet(flow, out var unreadableNs) && unreadableNs >= query.FirstNs))
            return;
        var point = query.Place.Interface;
        var doubt = !query.ShowsAnswer || (query.MayHideLargeAnswer && !query.IsRepeated) ? "the filter may hide the replies"
            : point.Origin.HasDrops ? KernelDropped
            : query.IsRepeated || point.IsTwoWay || (!point.WasFiltered && _answering.Contains((point, flow.To))) ? null
            : MayLackReplies;
        var example = $"{query.Type} {query.Name.ToLowerInvariant()}";
        if (doubt is not null)
        {
            // The same query has been judged at its container, before the address translation.
            if (!ObjectNames.IsTransit(flow.From.Address))
                Log.Doubt(flow.To.ToString(), $"no answer was seen to DNS queries such as {example}, but {doubt}",
                    "capture both directions at the client");
            return;
        }
        Log.Add(new Finding
        {
            Severity = "error",
            Check = "dns.no-answer",
            Object = flow.To.Address.ToString(),
            Message = query.Answer.IsEmpty ? $"DNS queries are not answered, such as {example} from {flow.From.Address}"
                : $"DNS answers, such as for {example}, were last seen at {query.Answer.LastName()} and do not reach {flow.From.Address}",
            Evidence = Evidence(flow, id, query),
            Remedy = query.Answer.IsEmpty
                ? "check that the DNS server is running and that UDP and TCP port 53 are open; run 'overlaynet doctor' on its node"
                : "run 'overlaynet doctor' on the client's node to find where answers are dropped; the path to the server works",
        }, query.Place, weight: query.Answer.Length);
    }

    /// <param name="Open">Null once it is answered, so that healthy traffic leaves little for the garbage collector to keep.</param>
    private readonly record struct Exchange(Query? Open, CaptureInterface? AnsweredAt = null, long AnsweredNs = 0);

    private sealed class Query(CapturedPacket first, DnsMessage question)
    {
        private PacketPath _answer;
        private string? _serverPoint;

        public CapturePlace Place { get; } = first.Place;

        public long FirstNs { get; } = first.TimeNs;

        public string Name { get; } = question.Name;

        public string Type { get; } = question.Type;

        public ref readonly PacketPath Answer => ref _answer;

        /// <summary>The filter would pass its answer.</summary>
        public bool ShowsAnswer { get; init; }

        public bool MayHideLargeAnswer { get; init; }

        /// <summary>A query with the same port and ID got its answer a moment ago.</summary>
        public bool WasAnsweredBefore { get; init; }

        /// <summary>How long after the first time the client last sent it.</summary>
        public long RepeatedAfterNs { get; private set; }

        public bool IsRepeated => RepeatedAfterNs >= MinRepeatNs;

        public void SeeQuery(in CapturedPacket captured)
        {
            if (captured.Place.Repeats(Place))
                RepeatedAfterNs = captured.TimeNs - FirstNs;
            else if (captured.Interface.IsContainer && captured.TimeNs - FirstNs < MinRepeatNs)
                _serverPoint = captured.Interface.Name;
        }

        /// <returns>Whether the answer has reached the client's port or the tunnel, if the query came from there.</returns>
        public bool SeeAnswer(in CapturedPacket captured)
        {
            _answer.Add(captured);
            // A new container's point may get its final name between the query and the answer.
            return Place.Interface.IsContainer ? captured.Interface.IsContainer && captured.Interface.Name != _serverPoint
                : captured.IsEncapsulated || !Place.IsEncapsulated;
        }
    }
}
