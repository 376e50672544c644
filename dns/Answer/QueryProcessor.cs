using System.Net;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using OverlayNet.Dns.Forward;
using OverlayNet.Dns.Table;
using OverlayNet.Dns.Taps;

namespace OverlayNet.Dns.Answer;

/// <summary>
/// Turns a query into its answer in the same buffer, without allocating. One instance per thread: it owns scratch
/// memory, a random state and counters. Names that are not ours are left to the caller to forward.
/// </summary>
internal sealed unsafe partial class QueryProcessor
{
    /// <summary>Room a buffer needs beyond the largest answer, for the OPT record and its options.</summary>
    public const int Slack = 128;

    /// <summary>A compressed owner name, type, class, TTL and data length.</summary>
    private const int RecordHeadSize = 12;

    private const int NoRecord = -1;

    private readonly ParsedQuery[] _scratch = GC.AllocateArray<ParsedQuery>(1, pinned: true);
    private readonly ServerCookies _cookies;
    private ulong _random;

    // State of the answer being written.
    private ZoneInfo? _zone;
    private byte* _packet;
    private int _position;
    private int _limit;
    private ClientKind _kind;
    private ClientAddress _client;
    private int _answers;
    private int _authorities;
    private int _additionals;
    private byte _flags1;
    private int _rcode;
    private bool _authenticated;

    // Where the name was found; whether it can mean no other in the client's scope; and the size of a sole address.
    private NetworkNames? _owner;
    private bool _unambiguous;
    private int _recordSize;

    // The entry that answers a forwarded query if the name does not exist outside, and the table that keeps it alive.
    private byte* _shadow;
    private AnswerTable? _shadowTable;

    private readonly QueryTap[] _taps;
    private readonly int[] _untilTap;

    /// <param name="cookies">Answers the COOKIE option.</param>
    /// <param name="taps">Who is shown every n-th answer.</param>
    public QueryProcessor(ServerCookies cookies, params QueryTap[] taps)
    {
        _cookies = cookies;
        _taps = taps;
        _untilTap = [.. taps.Select(tap => tap.Every)];
        _random = BitConverter.ToUInt64(System.Security.Cryptography.RandomNumberGenerator.GetBytes(8)) | 1;
    }

    public DnsCounters Counters { get; } = new();

    /// <summary>The query handled last; valid until the next one.</summary>
    public ref ParsedQuery Query => ref _scratch[0];

    /// <summary>The scope of the query handled last; null when it was answered before one was needed.</summary>
    public Scope? Scope { get; private set; }

    /// <summary>Whether anything was known when the query handled last was looked at.</summary>
    public bool Synced => _zone is { Synced: true };

    /// <summary>
    /// Whether every client with the same scope gets the answer written last until its name changes in one of the scope's networks. The
    /// answer is one address record, or is empty because the name's only address is of the other family.
    /// </summary>
    public bool IsLasting =>
        _unambiguous && _recordSize != NoRecord && _owner != Scope!.Views[^1] && Query.Type is (ushort)RrType.A or (ushort)RrType.AAAA;

    /// <summary>The record of an answer that <see cref="IsLasting"/>. Valid until the next query.</summary>
    public ReadOnlySpan<byte> LastingRecord => new(_packet + Query.QuestionEnd, _recordSize);

    /// <summary>Null: the caller does not set <see cref="SourcePort"/>.</summary>
    public ReusedSockets? Sockets { get; init; }

    /// <summary>The client's port, in any byte order. Set it before <see cref="Process"/>.</summary>
    public ushort SourcePort { get; set; }

    /// <summary>For the query handled last, if it was redirected and the result was <see cref="Forward"/>.</summary>
    public WithheldAnswer Withheld { get; private set; }

    /// <summary>The result was <see cref="Forward"/>, and the query is one to check with <see cref="NslookupQueries"/>.</summary>
    public bool MayBeFromNslookup { get; private set; }

    /// <summary>The result was <see cref="Forward"/>, and the client's own resolver is asked before the cache.</summary>
    public bool MayBeRelayed { get; private set; }

    /// <summary>Set to learn how an answer came about; null on the query path.</summary>
    public AnswerTrace? Trace { get; set; }

    public const int Drop = 0;
    public const int Forward = -1;

    /// <summary>Answers in place.</summary>
    /// <param name="packet">The query; room for <see cref="DnsLimits.MaxUdp"/> (UDP) or 65535 (TCP) plus <see cref="Slack"/>.</param>
    /// <param name="length">Octets of the query.</param>
    /// <param name="tcp">Whether the answer may have 65535 octets.</param>
    /// <param name="client">Where it came from: decides which networks are searched.</param>
    /// <param name="view">What the listener answers from.</param>
    /// <param name="again">A query that was counted before.</param>
    /// <param name="asFirstLabel">Answer as if the name had only its first label.</param>
    /// <param name="wasRelayed">The client's own resolver has answered, which counts for every name that the cluster lacks.</param>
    /// <returns>Length of the answer, <see cref="Drop"/>, or <see cref="Forward"/> with the packet untouched.</returns>
    public int Process(byte* packet, int length, bool tcp, in ClientAddress client, ListenerView view, bool again = false,
        bool asFirstLabel = false, bool wasRelayed = false)
    {
        Scope = null;
        Withheld = WithheldAnswer.None;
        _owner = null;
        _unambiguous = false;
        _recordSize = NoRecord;
        _shadowTable = null;
        MayBeFromNslookup = false;
        if (length < Header.Size || (packet[Header.Flags1] & Header.Qr) != 0)
        {
            Counters.Malformed++;
            return Drop;
        }

        if (!again)
            Counters.Queries++;
        _packet = packet;
        _answers = _authorities = _additionals = 0;
        _flags1 = (byte)(Header.Qr | (packet[Header.Flags1] & (Header.OpcodeMask | Header.Rd)));
        _rcode = (int)Rcode.NoError;
        _authenticated = false;

        if ((packet[Header.Flags1] & Header.OpcodeMask) != 0)
            return HeaderOnly(Rcode.NotImp);

        ref var query = ref _scratch[0];
        if (Read16(packet + Header.QdCount) == 0 && query.TryParseCookieOnly(packet, length))
            return CookieOnly(ref query, tcp, client);
        if (Read16(packet + Header.QdCount) != 1 || !query.TryParseQuestion(packet, length))
            return HeaderOnly(Rcode.FormErr);
        _position = query.QuestionEnd;

        var additional = Read16(packet + Header.ArCount);
        var others = Read16(packet + Header.AnCount) + Read16(packet + Header.NsCount);
        if (!query.TryParseRecords(packet, length, others, additional))
        {
            query.HasOpt = false;
            return Error(Rcode.FormErr, ref query, tcp, client);
        }

        _limit = tcp ? DnsLimits.Tcp : query.HasOpt
            ? Math.Clamp((int)query.UdpSize, DnsLimits.PlainUdp, DnsLimits.MaxUdp) : DnsLimits.PlainUdp;
        _kind = ClientKinds.Of(query, tcp);
        _client = client;
        if (query.HasOpt)
        {
            Counters.Edns++;
            _limit -= OptSize(ref query, tcp);
            if (query.EdnsVersion != 0)
                return Error(Rcode.BadVers, ref query, tcp, client);
        }

        // Any class is ours, too (RFC 1035 §3.2.5): Java's JNDI asks so.
        if (query.Class is not (ClassCode.In or ClassCode.Any))
            return Error(Rcode.Refused, ref query, tcp, client);
        if (query.Type is (ushort)RrType.AXFR or (ushort)RrType.IXFR)
            return Error(Rcode.Refused, ref query, tcp, client);
        if (query.Type is 0 or (ushort)RrType.OPT)
            return Error(Rcode.FormErr, ref query, tcp, client);

        var scope = view.ScopeOf(client);
        Scope = scope;
        MayBeRelayed = view.Relay is not null || wasRelayed || (!again && view.Pending?.Find(client) is not null);
        if (asFirstLabel)
            query.KeepFirstLabel();
        var isOurs = Resolve(ref query, view, scope);
        if ((!isOurs || _rcode == (int)Rcode.NxDomain) && !again && view.Nslookups is { } nslookups && HasClusterLabel(ref query, scope)
            && nslookups.ShouldCheck(client, query.Name))
        {
            MayBeFromNslookup = true;
            (_position, _authorities, _flags1) = (query.QuestionEnd, 0, (byte)(_flags1 & ~Header.Aa));
            return Forward;
        }

        if (!isOurs)
        {
            if (Trace is not null)
                Trace.Rule = "forward: not a cluster name";
            return Forward;
        }

        return Finish(ref query, tcp, client);
    }

    /// <summary>Answers the query handled last (which said <see cref="Forward"/>) with an error, in place.</summary>
    public int Fail(Rcode rcode, bool tcp, in ClientAddress client)
    {
        _rcode = (int)rcode;
        return Finish(ref _scratch[0], tcp, client);
    }

    /// <summary>Answers the query handled last (which said <see cref="Forward"/>) with what an upstream said, in place.</summary>
    /// <param name="answer">Checked records.</param>
    /// <param name="age">Seconds it was kept; taken off the TTLs.</param>
    /// <param name="fixedTtl">When given, every TTL.</param>
    /// <param name="tcp">As in <see cref="Process"/>.</param>
    /// <param name="client">As in <see cref="Process"/>.</param>
    /// <param name="rotate">Start its addresses at a random one. A counter would not do: musl sends each query to all its servers.</param>
    public int WriteForwarded(ForwardedAnswer answer, uint age, uint? fixedTtl, bool tcp, in ClientAddress client, bool rotate = true)
    {
        ref var query = ref _scratch[0];
        if (answer.Rcode == Rcode.NxDomain && _shadowTable is not null)
            return WriteShadow(tcp, client);
        // RFC 6840 §5.8: AD only to those who asked with DO or AD.
        _authenticated = answer.Authenticated && (query.DnssecOk || (_packet[Header.Flags2] & Header.Ad) != 0);
        _rcode = (int)answer.Rcode;
        // Whole records that fit: some clients use a truncated answer instead of trying TCP.
        var (records, size) = answer.Fit(_limit - _position);
        _answers = Math.Min(records, answer.Answers);
        _authorities = records - _answers;
        if (records < answer.Needed || (answer.IsPartial && !tcp))
            _flags1 |= Header.Tc;
        // A name that is absent outside may be one of ours in a moment.
        answer.Write(new Span<byte>(_packet + _position, size), age, fixedTtl, _zone!.NegativeTtl);
        if (rotate && _answers > 1)
            answer.Rotate(new Span<byte>(_packet + _position, size), _answers, Random.Shared.Next());
        _position += size;
        return Finish(ref query, tcp, client);
    }

    /// <summary>Answers the query handled last (which said <see cref="Forward"/>) with a whole message of the client's own resolver.</summary>
    public int WriteRelayed(ReadOnlySpan<byte> answer, bool tcp, in ClientAddress client)
    {
        if ((answer[Header.Flags2] & Header.RcodeMask) == (int)Rcode.NxDomain && _shadowTable is not null)
            return WriteShadow(tcp, client);
        answer.CopyTo(new Span<byte>(_packet, DnsLimits.Tcp));
        _position = answer.Length;
        _rcode = answer[Header.Flags2] & Header.RcodeMask;
        Counters.Count((Rcode)_rcode);
        return Tap(ref _scratch[0], tcp, client);
    }

    /// <summary>Answers the query handled last (which said <see cref="Forward"/>) for a name that has only these addresses.</summary>
    public int WriteAddresses(IPAddress[] addresses, bool tcp, in ClientAddress client)
    {
        ref var query = ref _scratch[0];
        Counters.Owned++;
        _flags1 |= Header.Aa;
        foreach (var address in addresses)
        {
            var (type, length) = address.AddressFamily == AddressFamily.InterNetwork ? (RrType.A, 4) : (RrType.AAAA, 16);
            if ((RrType)query.Type != type && (RrType)query.Type != RrType.ANY)
                continue;
            // Any of the addresses will do, so an answer that lacks some is not marked as truncated.
            if (_position + RecordHeadSize + length > _limit)
                break;
            var data = WriteHead(WritePointer(_packet + _position, 0), type, _zone!.NegativeTtl, length);
            address.TryWriteBytes(new Span<byte>(data, length), out _);
            _position += RecordHeadSize + length;
            _answers++;
        }

        if (_answers == 0)
            Negative(Rcode.NoError, _zone!, RootOwner);
        return Finish(ref query, tcp, client);
    }

    /// <summary>An empty truncated answer that makes the client come back over TCP.</summary>
    public int Truncate(byte* packet, int length)
    {
        if (length < Header.Size || (packet[Header.Flags1] & Header.Qr) != 0)
            return Drop;
        _packet = packet;
        _answers = _authorities = _additionals = 0;
        _flags1 = (byte)(Header.Qr | Header.Tc | (packet[Header.Flags1] & (Header.OpcodeMask | Header.Rd)));
        ref var query = ref _scratch[0];
        if (Read16(packet + Header.QdCount) != 1 || !query.TryParseQuestion(packet, length))
            return Drop;
        _position = query.QuestionEnd;
        _rcode = 0;
        _authenticated = false;
        WriteHeader(questions: 1);
        return _position;
    }

    /// <summary>A name that has addresses here must not get NXDOMAIN for another type: a cache would apply that to all types.</summary>
    private int WriteShadow(bool tcp, in ClientAddress client)
    {
        AnswerEntry(ref _scratch[0], _shadow, _zone!, RootOwner);
        return Finish(ref _scratch[0], tcp, client);
    }

    private int HeaderOnly(Rcode rcode)
    {
        _position = Header.Size;
        _rcode = (int)rcode;
        WriteHeader(questions: 0);
        return _position;
    }

    /// <summary>No question, only a cookie: whoever asks wants the server's (RFC 7873 §5.4).</summary>
    private int CookieOnly(ref ParsedQuery query, bool tcp, in ClientAddress client)
    {
        _position = Header.Size;
        if (query.EdnsVersion != 0)
            _rcode = (int)Rcode.BadVers;
        WriteOpt(ref query, tcp, client);
        WriteHeader(questions: 0);
        return _position;
    }

    private int Error(Rcode rcode, ref ParsedQuery query, bool tcp, in ClientAddress client)
    {
        _rcode = (int)rcode;
        return Finish(ref query, tcp, client);
    }

    private int Finish(ref ParsedQuery query, bool tcp, in ClientAddress client)
    {
        if (query.HasOpt)
            WriteOpt(ref query, tcp, client);
        WriteHeader(questions: 1);
        return Tap(ref query, tcp, client);
    }

    /// <returns>The length of the finished answer.</returns>
    private int Tap(ref ParsedQuery query, bool tcp, in ClientAddress client)
    {
        for (var i = 0; i < _taps.Length; i++)
        {
            if (--_untilTap[i] > 0)
                continue;
            _untilTap[i] = _taps[i].Every;
            _taps[i].Take(client, tcp, query, (Rcode)_rcode, new ReadOnlySpan<byte>(_packet, _position));
        }

        return _position;
    }

    private void WriteHeader(int questions)
    {
        _packet[Header.Flags1] = _flags1;
        _packet[Header.Flags2] =
            (byte)(Header.Ra | (_authenticated ? Header.Ad : 0) | (_packet[Header.Flags2] & Header.Cd) | (_rcode & Header.RcodeMask));
        Write16(_packet + Header.QdCount, questions);
        Write16(_packet + Header.AnCount, _answers);
        Write16(_packet + Header.NsCount, _authorities);
        Write16(_packet + Header.ArCount, _additionals);
        Counters.Count((Rcode)_rcode);
        if ((_flags1 & Header.Tc) != 0)
            Counters.Truncated++;
    }

    private static int OptSize(ref ParsedQuery query, bool tcp) =>
        11 + (query.CookieLength != 0 ? 4 + ServerCookies.FullSize : 0) + (tcp && query.KeepaliveAsked ? 6 : 0);

    /// <summary>RFC 6891 §6.1.2: our size, version 0, the upper bits of the rcode, DO as asked (RFC 3225 §3).</summary>
    private void WriteOpt(ref ParsedQuery query, bool tcp, in ClientAddress client)
    {
        Span<byte> cookie = stackalloc byte[ServerCookies.FullSize];
        if (query.CookieLength != 0)
            _cookies.Answer(new ReadOnlySpan<byte>(Unsafe.AsPointer(ref query.Cookie[0]), query.CookieLength), client, cookie);

        var p = _packet + _position;
        p[0] = 0;
        Write16(p + 1, (int)RrType.OPT);
        Write16(p + 3, DnsLimits.EdnsUdp);
        p[5] = (byte)(_rcode >> 4);
        p[6] = 0;
        p[7] = query.DnssecOk ? (byte)0x80 : (byte)0;
        p[8] = 0;
        var end = p + 11;
        if (query.CookieLength != 0)
        {
            Write16(end, EdnsOption.Cookie);
            Write16(end + 2, cookie.Length);
            cookie.CopyTo(new Span<byte>(end + 4, cookie.Length));
            end += 4 + cookie.Length;
        }

        if (tcp && query.KeepaliveAsked)
        {
            Write16(end, EdnsOption.TcpKeepalive);
            Write16(end + 2, 2);
            Write16(end + 4, KeepaliveUnits);
            end += 6;
        }

        Write16(p + 9, (int)(end - p - 11));
        _position += (int)(end - p);
        _additionals++;
    }

    /// <summary>Idle time-out of TCP connections in RFC 7828's units of 100 ms.</summary>
    internal const int KeepaliveUnits = 100;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int Read16(byte* p) => (p[0] << 8) | p[1];

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static void Write16(byte* p, int value)
    {
        p[0] = (byte)(value >> 8);
        p[1] = (byte)value;
    }

    private static void Write32(byte* p, uint value)
    {
        Write16(p, (int)(value >> 16));
        Write16(p + 2, (int)(value & 0xFFFF));
    }
}
