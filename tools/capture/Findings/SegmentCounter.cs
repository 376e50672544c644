using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>
/// Counts the retransmissions in one direction of a TCP connection at one place. A segment below the highest sequence number is either
/// a retransmission, a copy made by the capture, or reordered. It is a retransmission if the sender created it after all those before:
/// its IPv4 ID or its timestamp is newer.
/// </summary>
internal sealed class SegmentCounter(CapturePlace place)
{
    private const long MinTimeoutNs = 150_000_000, MaxReorderNs = 3_000_000;

    // A sequence number further back than any window belongs to another connection.
    private const int MaxWindow = 1 << 30, MaxIdStep = 4096;
    private uint _next, _gapStart, _gapEnd;
    private uint? _timestamp;
    private long _lastNs, _gapNs, _repliesAtGap;
    private int? _id;
    private bool? _hasSequentialIds;
    private int _certain, _likely, _certainData, _likelyData, _older;

    public CapturePlace Place { get; set; } = place;

    /// <summary>For the same direction at another place.</summary>
    public SegmentCounter? Next { get; set; }

    /// <summary>Segments with new data, or with a SYN or FIN.</summary>
    public long Fresh { get; private set; }

    public int Retransmissions => _certain + (IsDuplicated ? 0 : _likely);

    /// <summary>Without SYNs and FINs, which a delayed ACK is enough to repeat.</summary>
    public int DataRetransmissions => _certainData + (IsDuplicated ? 0 : _likelyData);

    /// <summary>Segments that were either reordered or retransmitted; only the other direction would tell.</summary>
    public int Unclear { get; private set; }

    // No path loses three quarters of its packets and carries on. A capture on 'any', or a merged file, has most of them twice.
    // Where the IDs count up, every real retransmission is certain.
    private bool IsDuplicated => _hasSequentialIds == true || (_likely + _older) * 4L >= Fresh * 3;

    /// <param name="replies">How many segments have been seen in the other direction.</param>
    public void See(IpHeader ip, TcpHeader tcp, long timeNs, long replies)
    {
        var isSyn = tcp.Flags.HasFlag(TcpFlags.Syn);
        var end = tcp.Sequence + (uint)tcp.PayloadLength + (isSyn || tcp.Flags.HasFlag(TcpFlags.Fin) ? 1u : 0);
        var behind = (int)(_next - tcp.Sequence);
        // A SYN-ACK's ID is always 0.
        int? id = ip.Source.AddressFamily == System.Net.Sockets.AddressFamily.InterNetwork && !isSyn ? ip.Identification : null;
        var idStep = id is { } now && _id is { } before ? (short)(now - before) : (int?)null;
        if (Fresh == 0 || behind is <= 0 or > MaxWindow)
        {
            if (Fresh > 0 && behind < 0)
                (_gapStart, _gapEnd, _gapNs, _repliesAtGap) = (_next, tcp.Sequence, timeNs, replies);
            _hasSequentialIds = idStep is null ? _hasSequentialIds : idStep is > 0 and <= MaxIdStep;
            (Fresh, _next) = (Fresh + 1, end);
        }
        else
        {
            // One byte without PSH, just before the next, is a keep-alive.
            if (tcp.PayloadLength != 1 || behind != 1 || tcp.Flags.HasFlag(TcpFlags.Psh))
                Count(tcp, idStep, timeNs, replies);
            _next = (int)(end - _next) > 0 ? end : _next;
        }
        _id = id is null || (behind > 0 && idStep <= 0) ? _id : id;
        _timestamp = (int?)(tcp.Timestamp - _timestamp) < 0 ? _timestamp : tcp.Timestamp ?? _timestamp;
        _lastNs = timeNs;
    }

    private void Count(TcpHeader tcp, int? idStep, long timeNs, long replies)
    {
        var data = tcp.PayloadLength > 0 ? 1 : 0;
        var age = (int?)(tcp.Timestamp - _timestamp);
        if (_hasSequentialIds == true && idStep is not null ? idStep > 0
            : age > 0 || (_hasSequentialIds is null && idStep is > 0 and <= MaxIdStep) || (age is null && timeNs - _lastNs >= MinTimeoutNs))
        {
            (_certain, _certainData) = (_certain + 1, _certainData + data);
            return;
        }
        if ((_hasSequentialIds == true && idStep is not null) || age < 0)
        {
            _older++;
            return;
        }
        // A sender learns of a gap only from a reply.
        var isReordered = tcp.Sequence - _gapStart < _gapEnd - _gapStart && replies == _repliesAtGap && timeNs - _gapNs < MaxReorderNs;
        if (!isReordered)
            (_likely, _likelyData) = (_likely + 1, _likelyData + data);
        else if (replies == 0)
            Unclear++;
    }
}
