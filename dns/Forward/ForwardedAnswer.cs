using System.Buffers.Binary;

namespace OverlayNet.Dns.Forward;

/// <summary>
/// An upstream's answer, checked and stripped to what belongs to the question: the records behind the question, ready
/// to be copied behind any client's question of the same name (compression pointers count from the message's start,
/// and the question's length is the same).
/// </summary>
internal sealed record ForwardedAnswer
{
    public required Rcode Rcode { get; init; }

    /// <summary>Records without OPT.</summary>
    public required byte[] Body { get; init; }

    public required int Answers { get; init; }

    public required int Authorities { get; init; }

    /// <summary>How many records, from the first, an answer must have to be whole; the others are a courtesy.</summary>
    public int Needed { get; init; }

    /// <summary>The name, or its record of the asked type, does not exist.</summary>
    public bool IsNegative { get; init; }

    /// <summary>Wire name at which a chain of aliases ends without a word about it: whoever gave it does not follow aliases.</summary>
    public byte[]? OpenAlias { get; init; }

    /// <summary>Upstream's AD bit: it validated (RFC 4035 §3.2.3). Passed through, not judged.</summary>
    public bool Authenticated { get; init; }

    /// <summary>Where in <see cref="Body"/> TTLs lie.</summary>
    public required int[] TtlAt { get; init; }

    /// <summary>Seconds it may be kept, from the records' TTLs or, when negative, the SOA (RFC 2308 §5). 0: not at all.</summary>
    public required uint Ttl { get; init; }

    /// <summary>Neither records nor word of their absence, only name servers to ask instead: the server does not recurse.</summary>
    public bool IsReferral { get; init; }

    /// <summary>Records are missing that the upstream could not be made to send.</summary>
    public bool IsPartial { get; init; }

    /// <summary>The upstream that gave it.</summary>
    public string Source { get; init; } = "";

    /// <summary>What it says about each name and type, for finding the cached answers that it replaces.</summary>
    public RecordSummary[] Summaries { get; init; } = [];

    /// <summary>The lower-case wire names that the answer's aliases lead to.</summary>
    public byte[][] AliasTargets { get; init; } = [];

    /// <summary>The records that are the name's addresses, by their position among all records.</summary>
    public (int First, int Count) Addresses { get; init; }

    /// <summary>Servers that would have been asked first if they had been up. The answer holds only until one of them is.</summary>
    public Upstream[] Outranking { get; init; } = [];

    public static ForwardedAnswer Failure(Rcode rcode) =>
        new() { Rcode = rcode, Body = [], Answers = 0, Authorities = 0, TtlAt = [], Ttl = 0 };

    /// <summary>Whether both have the same records in the same order, whatever their TTLs.</summary>
    public bool HasRecordsOf(ForwardedAnswer other)
    {
        if (Answers != other.Answers || Body.Length != other.Body.Length)
            return false;
        Span<byte> mine = new byte[Body.Length], theirs = new byte[Body.Length];
        Write(mine, 0, fixedTtl: 0);
        other.Write(theirs, 0, fixedTtl: 0);
        return mine.SequenceEqual(theirs);
    }

    /// <summary>How many records, and how many octets of the body, fit in <paramref name="room"/>.</summary>
    public (int Records, int Size) Fit(int room)
    {
        if (Body.Length <= room)
            return (TtlAt.Length, Body.Length);
        var (records, size) = (0, 0);
        while (records < TtlAt.Length)
        {
            var end = RecordEnd(records);
            if (end > room)
                break;
            (records, size) = (records + 1, end);
        }

        return (records, size);
    }

    /// <summary>Copies the records that fill <paramref name="to"/>, with their TTLs reduced by <paramref name="age"/> seconds.</summary>
    /// <param name="to">Room for whole records.</param>
    /// <param name="age">Seconds since the answer came.</param>
    /// <param name="fixedTtl">When given, every TTL.</param>
    /// <param name="maxNegativeTtl">Longest time that absence may be remembered.</param>
    public void Write(Span<byte> to, uint age, uint? fixedTtl = null, uint maxNegativeTtl = uint.MaxValue)
    {
        Body.AsSpan(0, to.Length).CopyTo(to);
        for (var i = 0; i < TtlAt.Length; i++)
        {
            var at = TtlAt[i];
            if (at >= to.Length)
                break;
            var ttl = BinaryPrimitives.ReadUInt32BigEndian(Body.AsSpan(at));
            ttl = fixedTtl ?? (ttl > age ? ttl - age : 0);
            BinaryPrimitives.WriteUInt32BigEndian(to[at..], IsNegative && i >= Answers ? Math.Min(ttl, maxNegativeTtl) : ttl);
        }
    }

    /// <summary>Rotates the addresses in what <see cref="Write"/> wrote, so that clients do not all connect to the first.</summary>
    /// <param name="written">The output of <see cref="Write"/>.</param>
    /// <param name="answers">How many records of the answer section it has.</param>
    /// <param name="turn">By how many places.</param>
    public void Rotate(Span<byte> written, int answers, int turn)
    {
        var (first, count) = (Addresses.First, Math.Min(Addresses.Count, answers - Addresses.First));
        for (var i = 0; count > 1 && i < count; i++)
        {
            var from = first + (int)(((uint)turn + (uint)i) % (uint)count);
            Body.AsSpan((TtlAt[from] + 6)..RecordEnd(from)).CopyTo(written[(TtlAt[first + i] + 6)..]);
        }
    }

    /// <summary>The same answer, which neither this server nor its clients keep for more than some seconds.</summary>
    public ForwardedAnswer WithMaxTtl(uint seconds)
    {
        var body = (byte[])Body.Clone();
        foreach (var at in TtlAt)
            BinaryPrimitives.WriteUInt32BigEndian(body.AsSpan(at),
                Math.Min(BinaryPrimitives.ReadUInt32BigEndian(body.AsSpan(at)), seconds));
        return this with { Body = body, Ttl = Math.Min(Ttl, seconds) };
    }

    // TTL, data length, data.
    private int RecordEnd(int record) => TtlAt[record] + 6 + BinaryPrimitives.ReadUInt16BigEndian(Body.AsSpan(TtlAt[record] + 4));
}
