using System.Globalization;
using System.Net;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>
/// TCP openings that nobody answers, with the last place where they were seen; openings whose answer does not get back to the
/// client; resets; and retransmissions to one server.
/// </summary>
internal sealed class ConnectionRule : FindingRule
{
    private const long AnswerNs = 1_000_000_000;
    private const int FewRetransmissions = 3;
    private readonly Dictionary<Flow, Opening> _openings = [];
    private readonly Dictionary<(Flow Flow, string Point), (uint Sequence, int Length)> _last = [];
    private readonly Dictionary<IPEndPoint, (int Count, string Point)> _retransmitted = [];

    public override void See(DecodedPacket packet)
    {
        foreach (var layer in packet.Layers())
        {
            // What an ICMP error quotes was not sent again.
            if (layer.Icmp is not null)
                return;
            if (layer is { Tcp: { } tcp, Ip: { } ip })
                See(packet, ip, tcp);
        }
    }

    public override void End(long nowNs)
    {
        foreach (var (flow, opening) in _openings)
            Judge(flow, opening, nowNs);
        foreach (var (server, (count, point)) in _retransmitted)
        {
            if (count >= FewRetransmissions)
                Report("warning", "tcp.retransmissions", server.ToString(),
                    string.Create(CultureInfo.InvariantCulture, $"{count} TCP segments were retransmitted, seen at capture point {point}"),
                    "compare with other backends ('overlaynet service backends'); " +
                        "look for packet loss or an MTU problem on the path to this address");
        }
    }

    private void See(DecodedPacket packet, IpHeader ip, TcpHeader tcp)
    {
        var from = new IPEndPoint(ip.Source, tcp.SourcePort);
        var to = new IPEndPoint(ip.Destination, tcp.DestinationPort);
        if (tcp.Flags.HasFlag(TcpFlags.Syn) && !tcp.Flags.HasFlag(TcpFlags.Ack))
        {
            var flow = new Flow(from, to);
            // The same sequence number: the client asks again. Another one: the ports are used for another connection.
            if (_openings.TryGetValue(flow, out var known) && (known.Sequence == tcp.Sequence || !known.Answered))
                known.Seen(packet.Point);
            else
                Follow(flow, packet, tcp.Sequence);
            return;
        }
        if (_openings.TryGetValue(new Flow(from, to), out var own))
            own.Established = true;
        if (_openings.TryGetValue(new Flow(to, from), out var asked))
        {
            if (tcp.Flags.HasFlag(TcpFlags.Rst) && !asked.Answered)
                Report("warning", "tcp.refused", from.ToString(), "connections are refused (RST)",
                    "check that the server listens on this port, that no firewall rejects the connection, " +
                        "and that the service's target port is correct", packet);
            asked.AnswerSeen(Place(packet));
            // A refusal reaches the client, or it would ask again.
            asked.Established |= tcp.Flags.HasFlag(TcpFlags.Rst);
        }
        Retransmission(packet, new Flow(from, to), to, tcp);
    }

    private void Retransmission(DecodedPacket packet, Flow flow, IPEndPoint to, TcpHeader tcp)
    {
        if (tcp.PayloadLength == 0)
            return;
        var key = (flow, packet.Point);
        // One octet of an old sequence number is a keep-alive probe.
        if (_last.TryGetValue(key, out var last) && tcp.PayloadLength > 1
            && tcp.Sequence == last.Sequence && tcp.PayloadLength == last.Length)
        {
            if (_retransmitted.Count < MostFollowed)
                _retransmitted[to] = (_retransmitted.GetValueOrDefault(to).Count + 1, Place(packet));
        }
        if (_last.Count >= MostFollowed)
            _last.Clear();
        _last[key] = (tcp.Sequence, tcp.PayloadLength);
    }

    private void Follow(Flow flow, DecodedPacket packet, uint sequence)
    {
        if (_openings.Count >= MostFollowed)
        {
            foreach (var answered in _openings.Where(entry => entry.Value is { Answered: true, Count: 1 }).Select(entry => entry.Key)
                .ToList())
                _openings.Remove(answered);
            // Many at a time, or each new one would cost a look at all.
            if (_openings.Count >= MostFollowed * 3 / 4)
            {
                foreach (var (oldest, opening) in _openings.OrderBy(entry => entry.Value.FirstNs).Take(MostFollowed / 4).ToList())
                {
                    Judge(oldest, opening, packet.TimeNs);
                    _openings.Remove(oldest);
                }
            }
        }
        _openings[flow] = new Opening(packet.TimeNs, Place(packet), sequence);
    }

    private void Judge(Flow flow, Opening opening, long nowNs)
    {
        if (opening is { AnsweredAt: { } reached, Established: false, Count: > 1 })
        {
            Report("error", "tcp.answer-lost", flow.Server.ToString(),
                $"the server's replies to {flow.Client.Address} were last seen at {reached} and do not reach the client, " +
                    "which retransmits its SYN",
                "run 'overlaynet doctor' on the client's node to find where replies are dropped; the path to the server works",
                detail: string.Create(CultureInfo.InvariantCulture,
                    $"{opening.Count} SYNs from {flow.Client}, answered by the server, but the client never sent the final ACK"));
            return;
        }
        if (opening.Answered || nowNs - opening.FirstNs <= AnswerNs)
            return;
        Report("error", "tcp.no-answer", flow.Server.ToString(),
            $"SYNs from {flow.Client.Address} are not answered; last seen at {opening.LastPoint}",
            opening.Points.Count > 1
                ? $"check the next hop after {opening.LastPoint}; the SYNs passed {string.Join(", then ", opening.Points)}"
                : $"capture at the next hop after {opening.LastPoint}, or run 'overlaynet trace' to {flow.Server.Address}",
            detail: string.Create(CultureInfo.InvariantCulture, $"{opening.Count} SYNs from {flow.Client}"));
    }

    private readonly record struct Flow(IPEndPoint Client, IPEndPoint Server);

    private sealed class Opening(long firstNs, string point, uint sequence)
    {
        public long FirstNs { get; } = firstNs;
        public List<string> Points { get; } = [point];
        public string LastPoint => Points[^1];
        public int Count { get; private set; } = 1;
        public uint Sequence { get; } = sequence;
        public bool Answered => AnsweredAt is not null;

        /// <summary>The last place where the first answer was seen.</summary>
        public string? AnsweredAt { get; private set; }

        /// <summary>The client has sent more than its SYN, so it has got the answer.</summary>
        public bool Established { get; set; }

        public void AnswerSeen(string place) => AnsweredAt = place;

        public void Seen(string point)
        {
            if (point.Length > 0 && !Points.Contains(point))
                Points.Add(point);
            else
                Count++;
        }
    }
}
