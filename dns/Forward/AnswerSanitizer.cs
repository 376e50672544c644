using System.Buffers.Binary;
using OverlayNet.Dns.Table;

namespace OverlayNet.Dns.Forward;

/// <summary>
/// Keeps of an upstream's answer only what answers the question: records whose owner lies on the chain of aliases
/// from the asked name, and in the authority section only what concerns a zone above one of these. Everything else
/// (out of bailiwick, additional data) could plant false records and is dropped.
/// </summary>
internal sealed class AnswerSanitizer
{
    /// <summary>Aliases followed; a longer chain is a loop or an attack, and no answer.</summary>
    private const int MaxAliases = 128;

    /// <summary>RFC 8767 §4: no TTL above a week; a day serves as well.</summary>
    private const uint MaxTtl = 86400;

    private const uint MaxNegativeTtl = 300;

    private readonly MessageWriter _writer = new();
    private readonly HashSet<byte[]> _chain = new(NameComparer.Instance);
    private readonly List<int> _ttlAt = [];
    private byte[] _chainEnd = [];
    private int _bodyAt;
    private bool _hasDname;

    /// <summary>False: not a well-formed answer to this question.</summary>
    /// <param name="message">The answer, id and question already matched.</param>
    /// <param name="name">Asked name, lower-case with the root octet.</param>
    /// <param name="type">Asked type.</param>
    /// <param name="dnssecOk">Whether signatures and denial records were asked for.</param>
    /// <param name="source">Recorded in the answer.</param>
    /// <param name="answer">The result.</param>
    public bool TryRun(ReadOnlySpan<byte> message, byte[] name, RrType type, bool dnssecOk, string source, out ForwardedAnswer answer)
    {
        answer = null!;
        var reader = new MessageReader(message);
        Span<byte> scratch = stackalloc byte[DnsLimits.NameLength];
        if (reader.Count(Header.QdCount) != 1 || !reader.TryReadQuestion(scratch, out _, out _, out _))
            return false;

        var truncated = (message[Header.Flags1] & Header.Tc) != 0;
        var records = new List<WireRecord>();
        var answers = reader.Count(Header.AnCount);
        var authorityEnd = answers + reader.Count(Header.NsCount);
        var total = authorityEnd + reader.Count(Header.ArCount);
        var rcode = reader.Rcode;
        for (var i = 0; i < total; i++)
        {
            if (!reader.TryReadRecord(out var record))
            {
                // What is cut off is missing; additional data would not be used anyway.
                if (!truncated && i < authorityEnd)
                    return false;
                break;
            }

            if (i < authorityEnd)
                records.Add(record);
            else if (record.Type == RrType.OPT)
                rcode |= (int)(record.Ttl >> 24) << 4;
        }

        answers = Math.Min(answers, records.Count);
        Begin(name);
        _chain.Add(_chainEnd = name);
        var minTtl = uint.MaxValue;
        var owners = new byte[answers][];
        for (var i = 0; i < answers; i++)
            owners[i] = Owner(reader, records[i]);
        var kept = new bool[answers];
        var answerCount = 0;
        // Several passes, because nothing guarantees that aliases come in order.
        for (var progress = true; progress;)
        {
            progress = false;
            for (var i = 0; i < answers; i++)
            {
                if (kept[i] || !Belongs(reader, records[i], owners[i], type, dnssecOk))
                    continue;
                kept[i] = progress = true;
                if (!TryCopy(reader, records[i]))
                    return false;
                answerCount++;
                minTtl = Math.Min(minTtl, Clamp(records[i].Ttl));
            }
        }

        if (_chain.Count > MaxAliases)
            return false;

        var (proofs, servers) = (0, 0);
        uint? negative = null;
        // Name servers last: they are the first to give way when there is no room.
        foreach (var ofServers in (ReadOnlySpan<bool>)[false, true])
        {
            for (var i = answers; i < records.Count; i++)
            {
                var record = records[i];
                var isOfServers = record.Type == RrType.NS || (record.Type == RrType.RRSIG && Covered(reader, record) == RrType.NS);
                if (isOfServers != ofServers || !BelongsToAuthority(reader, record, dnssecOk))
                    continue;
                if (!TryCopy(reader, record))
                    return false;
                _ = ofServers ? servers++ : proofs++;
                if (record.Type == RrType.SOA)
                {
                    var end = record.DataAt + record.DataLength;
                    var minimum = BinaryPrimitives.ReadUInt32BigEndian(message[(end - 4)..]);
                    negative = Math.Min(Math.Min(Clamp(record.Ttl), minimum), MaxNegativeTtl);
                }
            }
        }

        var isNegative = rcode == (int)Rcode.NxDomain || !HasType(records, kept, type);
        var isSilent = rcode == (int)Rcode.NoError && isNegative && negative is null && !truncated;
        answer = Summarise(Finish() with
        {
            Rcode = (Rcode)rcode,
            Answers = answerCount,
            Authorities = proofs + servers,
            Needed = answerCount + (dnssecOk ? proofs : 0),
            AliasTargets = [.. _chain.Skip(1)],
            IsNegative = isNegative,
            IsReferral = isSilent && answerCount == 0 && servers > 0 && (message[Header.Flags2] & Header.Ra) == 0,
            OpenAlias = isSilent && _chain.Count > 1 && !Array.Exists(owners, owner => owner.AsSpan().SequenceEqual(_chainEnd))
                ? _chainEnd
                : null,
            Authenticated = (message[Header.Flags2] & Header.Ad) != 0,
            Ttl = isNegative ? Math.Min(negative ?? 0, minTtl) : minTtl,
            Source = source,
        }, type, truncated);
        return true;
    }

    /// <summary>An answer that ends in an alias, and the answer to that alias, as one. Null: too long.</summary>
    /// <param name="name">The name asked first.</param>
    /// <param name="aliases">The answer to it.</param>
    /// <param name="rest">The answer to its <see cref="ForwardedAnswer.OpenAlias"/>.</param>
    public ForwardedAnswer? Join(byte[] name, ForwardedAnswer aliases, ForwardedAnswer rest)
    {
        Begin(name);
        return TryCopyAll(name, aliases, aliases.Answers) && TryCopyAll(aliases.OpenAlias!, rest, rest.Answers + rest.Authorities)
            ? Finish() with
            {
                Rcode = rest.Rcode,
                Answers = aliases.Answers + rest.Answers,
                Authorities = rest.Authorities,
                Needed = aliases.Answers + rest.Needed,
                IsNegative = rest.IsNegative,
                IsPartial = rest.IsPartial,
                OpenAlias = rest.OpenAlias,
                Authenticated = aliases.Authenticated && rest.Authenticated,
                Ttl = Math.Min(aliases.Ttl == 0 ? uint.MaxValue : aliases.Ttl, rest.Ttl),
                Source = rest.Source,
                AliasTargets = [.. aliases.AliasTargets, .. rest.AliasTargets],
                Summaries = [.. aliases.Summaries, .. rest.Summaries],
                Addresses = (aliases.Answers + rest.Addresses.First, rest.Addresses.Count),
                Outranking = [.. aliases.Outranking.Union(rest.Outranking)],
            }
            : null;
    }

    /// <summary>Records are written behind a header and the question, to which their names may point.</summary>
    private void Begin(byte[] name)
    {
        _writer.Reset();
        _chain.Clear();
        _ttlAt.Clear();
        WriteQuestion(_writer, name);
        (_bodyAt, _hasDname) = (_writer.Length, false);
    }

    private static void WriteQuestion(MessageWriter writer, byte[] name)
    {
        for (var i = 0; i < Header.Size; i++)
            writer.U8(0);
        writer.Name(name);
        writer.U32(0);
    }

    private ForwardedAnswer Finish() => ForwardedAnswer.Failure(Rcode.NoError) with
    {
        Body = _writer.Written[_bodyAt..].ToArray(),
        TtlAt = [.. _ttlAt.Select(at => at - _bodyAt)],
    };

    private ForwardedAnswer Summarise(ForwardedAnswer answer, RrType type, bool truncated)
    {
        var reader = new MessageReader(_writer.Written) { Position = _bodyAt };
        var (sets, addresses) = (new List<RecordSummary>(), (First: 0, Count: 0));
        var end = NameHash.Compute(_chainEnd);
        for (var i = 0; i < answer.Answers && reader.TryReadRecord(out var record); i++)
        {
            // Signatures and denial records may stand beside an alias, and only some answers have them.
            if (record.Type is RrType.RRSIG or RrType.NSEC)
                continue;
            var owner = NameHash.Compute(Owner(reader, record));
            var at = sets.FindLastIndex(set => set.Owner == owner && set.Type == record.Type);
            if (at < 0)
                sets.Insert(at = sets.Count, new RecordSummary(owner, record.Type, 0));
            sets[at] = sets[at] with { Data = sets[at].Data + DataHash(reader, record) };
            if (record.Type == type && type is RrType.A or RrType.AAAA && owner == end)
                addresses = addresses.First + addresses.Count == i ? (addresses.First, addresses.Count + 1) : (i, 1);
        }

        if (answer is { IsNegative: true, IsReferral: false, OpenAlias: null } && type is not (RrType.RRSIG or RrType.NSEC))
            sets.Add(new RecordSummary(end, answer.Rcode == Rcode.NxDomain ? RecordSummary.NoName : type, 0));
        return answer with { Summaries = truncated ? [] : [.. sets], Addresses = addresses };
    }

    /// <summary>Compressed data differs between answers, so a name in it is expanded first.</summary>
    private static uint DataHash(MessageReader reader, in WireRecord record)
    {
        var (before, names, _, _) = LayoutOf(record.Type);
        var (position, hash) = (record.DataAt + before, NameHash.Compute(reader.Message.Slice(record.DataAt, before)));
        Span<byte> name = stackalloc byte[DnsLimits.NameLength];
        for (; names > 0 && reader.TryReadName(ref position, name, out var length); names--)
            hash = hash * 31 + NameHash.Compute(Lower(name[..length]));
        return hash * 31 + NameHash.Compute(reader.Message[position..(record.DataAt + record.DataLength)]);
    }

    /// <summary>
    /// The bytes before the names in a type's data, the number of names, whether we compress them, and the bytes after them (-1: any).
    /// Some servers compress SRV targets too, against RFC 2782.
    /// </summary>
    private static (int Before, int Names, bool Compress, int After) LayoutOf(RrType type) => type switch
    {
        RrType.A => (0, 0, false, 4),
        RrType.AAAA => (0, 0, false, 16),
        RrType.NS or RrType.CNAME or RrType.PTR => (0, 1, true, 0),
        RrType.DNAME => (0, 1, false, 0),
        RrType.MX => (2, 1, true, 0),
        RrType.SRV => (6, 1, false, 0),
        RrType.SOA => (0, 2, true, 20),
        _ => (0, 0, false, -1),
    };

    private bool TryCopyAll(byte[] name, ForwardedAnswer answer, int count)
    {
        var message = new MessageWriter();
        WriteQuestion(message, name);
        var position = message.Length;
        message.Bytes(answer.Body);
        var reader = new MessageReader(message.Written) { Position = position };
        for (; count > 0; count--)
        {
            if (!reader.TryReadRecord(out var record) || !TryCopy(reader, record))
                return false;
        }

        return true;
    }

    private static bool HasType(List<WireRecord> records, bool[] kept, RrType type)
    {
        for (var i = 0; i < kept.Length; i++)
        {
            if (kept[i] && (records[i].Type == type || type == RrType.ANY))
                return true;
        }

        return false;
    }

    private bool Belongs(MessageReader reader, in WireRecord record, byte[] owner, RrType type, bool dnssecOk)
    {
        if (record.Class != ClassCode.In)
            return false;
        if (record.Type == RrType.DNAME)
        {
            foreach (var link in _chain)
            {
                if (link.Length > owner.Length && DnsName.IsAtOrBelow(link, owner))
                    return true;
            }

            return type == RrType.DNAME && _chain.Contains(owner);
        }

        if (!_chain.Contains(owner))
            return record.Type == RrType.RRSIG && dnssecOk && Covered(reader, record) == RrType.DNAME && IsAboveChain(owner);
        if (record.Type == RrType.CNAME)
        {
            var position = record.DataAt;
            Span<byte> target = stackalloc byte[DnsLimits.NameLength];
            if (!reader.TryReadName(ref position, target, out var length))
                return false;
            var lower = Lower(target[..length]);
            if (type is not RrType.CNAME && _chain.Count <= MaxAliases && _chain.Add(lower))
                _chainEnd = lower;
            return true;
        }

        return record.Type == type || type == RrType.ANY || (record.Type == RrType.RRSIG && dnssecOk);
    }

    private bool BelongsToAuthority(MessageReader reader, in WireRecord record, bool dnssecOk)
    {
        if (record.Class != ClassCode.In)
            return false;
        return record.Type switch
        {
            RrType.SOA or RrType.NS => IsAboveChain(Owner(reader, record)),
            // We draw no conclusion from denial records, so they can do no harm; a validating client needs them.
            RrType.NSEC or RrType.NSEC3 or RrType.RRSIG => dnssecOk,
            _ => false,
        };
    }

    private static RrType Covered(MessageReader reader, in WireRecord record) =>
        record.DataLength < 18 ? 0 : (RrType)BinaryPrimitives.ReadUInt16BigEndian(reader.Message[record.DataAt..]);

    private bool IsAboveChain(byte[] owner)
    {
        foreach (var link in _chain)
        {
            if (DnsName.IsAtOrBelow(link, owner))
                return true;
        }

        return false;
    }

    private static byte[] Owner(MessageReader reader, in WireRecord record)
    {
        Span<byte> name = stackalloc byte[DnsLimits.NameLength];
        var position = record.OwnerAt;
        reader.TryReadName(ref position, name, out var length);
        return Lower(name[..length]);
    }

    private static byte[] Lower(Span<byte> name)
    {
        foreach (ref var b in name)
            b = DnsName.ToLower(b);
        return name.ToArray();
    }

    private bool TryCopy(MessageReader reader, in WireRecord record)
    {
        Span<byte> name = stackalloc byte[DnsLimits.NameLength];
        var position = record.OwnerAt;
        if (!reader.TryReadName(ref position, name, out var length))
            return false;
        _writer.Name(name[..length]);
        _writer.U16((int)record.Type);
        _writer.U16(record.Class);
        _ttlAt.Add(_writer.Length);
        _writer.U32(Clamp(record.Ttl));
        var lengthAt = _writer.Length;
        _writer.U16(0);

        var (before, names, compress, after) = LayoutOf(record.Type);
        _hasDname |= record.Type == RrType.DNAME;
        var end = record.DataAt + record.DataLength;
        position = record.DataAt;
        if (position + before > end)
            return false;
        _writer.Bytes(reader.Message.Slice(position, before));
        position += before;
        for (; names > 0; names--)
        {
            if (!reader.TryReadName(ref position, name, out length) || position > end)
                return false;
            // A server builds this alias from the first labels of our query, which were in random case.
            if (_hasDname && record.Type == RrType.CNAME)
            {
                Lower(name[..length]);
                _hasDname = false;
            }

            // Not a pointer into the question, which has each client's letter case.
            _writer.Name(name[..length], compress, exactFrom: _bodyAt);
        }

        if (after >= 0 && end - position != after)
            return false;
        _writer.Bytes(reader.Message[position..end]);
        _writer.PatchU16(lengthAt, _writer.Length - lengthAt - 2);
        return _writer.Length <= DnsLimits.Tcp - QuerySlack;
    }

    private const int QuerySlack = 64;

    /// <summary>RFC 2181 §8: the top bit set means zero.</summary>
    private static uint Clamp(uint ttl) => ttl > int.MaxValue ? 0 : Math.Min(ttl, MaxTtl);

    private sealed class NameComparer : IEqualityComparer<byte[]>
    {
        public static readonly NameComparer Instance = new();

        public bool Equals(byte[]? a, byte[]? b) => a.AsSpan().SequenceEqual(b);

        public int GetHashCode(byte[] name) => (int)NameHash.Compute(name);
    }
}
