using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>What has been seen of one attempt to open a TCP connection, at all points and under all its addresses.</summary>
internal sealed class Handshake
{
    private PacketPath _request, _answer;
    private long _answeredNs;

    public Handshake(in CapturedPacket syn)
    {
        (Client, Sequence, FirstNs, LastNs) = (syn.Inner.Flow!.Value.From, syn.Inner.Tcp!.Sequence, syn.TimeNs, syn.TimeNs);
        _request.Add(syn);
    }

    public ref readonly PacketPath Request => ref _request;

    public ref readonly PacketPath Answer => ref _answer;

    /// <summary>Where its SYNs are counted.</summary>
    public CapturePlace Place => _request.First.Place;

    /// <summary>As it was first seen.</summary>
    public SocketEnd Client { get; }

    public uint Sequence { get; }

    public long FirstNs { get; }

    public long LastNs { get; private set; }

    public int Syns { get; private set; } = 1;

    /// <summary>SYNs after the first one, or after the first answer. Each shows that the client had received no answer.</summary>
    public int Repeats { get; private set; }

    public bool IsAnswered => !_answer.IsEmpty;

    /// <summary>The server has waited in vain for the client's ACK.</summary>
    public bool IsAnswerRepeated { get; private set; }

    /// <summary>The filter would pass the server's answer, and the client's ACK of it.</summary>
    public bool ShowsReply { get; init; }

    /// <inheritdoc cref="ShowsReply"/>
    public bool ShowsAck { get; init; }

    public bool IsUnreachable { get; set; }

    /// <summary>It was established or refused, or has been judged.</summary>
    public bool IsDone { get; set; }

    public void SeeSyn(in CapturedPacket syn, long minRepeatNs)
    {
        _request.Add(syn);
        if (syn.Place.Repeats(Place) && syn.TimeNs - LastNs >= minRepeatNs)
            (Syns, Repeats, LastNs) = (Syns + 1, Repeats + 1, syn.TimeNs);
    }

    public void SeeAnswer(in CapturedPacket synAck, long minRepeatNs)
    {
        if (!IsAnswered)
            (Repeats, _answeredNs) = (0, synAck.TimeNs);
        else if (synAck.Place.Repeats(_answer.First.Place) && synAck.TimeNs - _answeredNs >= minRepeatNs)
            IsAnswerRepeated = true;
        _answer.Add(synAck);
    }
}
