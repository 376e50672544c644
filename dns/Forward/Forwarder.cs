using System.Collections.Concurrent;
using System.Net;
using Microsoft.Extensions.Logging;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Dns.Forward;

/// <summary>How an answer to a forwarded question came about.</summary>
internal enum ForwardOrigin
{
    Upstream,
    Cache,
    Stale,
    Failed,
}

internal readonly record struct ForwardResult(ForwardedAnswer Answer, ForwardOrigin Origin, uint Age)
{
    /// <summary>TTL of answers served past their time (RFC 8767 §4).</summary>
    public uint? FixedTtl => Origin == ForwardOrigin.Stale ? Forwarder.StaleTtl : null;
}

/// <summary>Answers what is not ours: from the cache, or by asking upstreams once for all clients that wait for it.</summary>
internal sealed partial class Forwarder : IDisposable
{
    /// <summary>Seconds.</summary>
    public const uint StaleTtl = 30;

    /// <summary>How long a client waits before an expired answer is better than none (RFC 8767 §5).</summary>
    private static readonly TimeSpan StaleTimeout = TimeSpan.FromMilliseconds(1800);

    /// <summary>After a failed refresh, the expired answer is served this long without another try.</summary>
    private static readonly TimeSpan FailureRecheck = TimeSpan.FromSeconds(5);

    /// <summary>A failure is remembered this long (RFC 9520 §3.2: at least one second).</summary>
    private static readonly TimeSpan FailureMemory = TimeSpan.FromSeconds(1);

    private const int MaxAliasesFollowed = 8;

    /// <summary>Seconds for which a fallback's answer is cached while a preferred server is up.</summary>
    private const uint FallbackTtl = 2;

    private static readonly TimeSpan FollowInterval = TimeSpan.FromSeconds(1);

    private readonly DnsServerOptions _options;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly ForwardContext _context;
    private readonly AnswerCache _cache;
    private readonly QuestionRoom _room;
    private readonly ConcurrentDictionary<UpstreamQuery, Lazy<Task<ForwardedAnswer?>>> _inFlight = new();
    private readonly ITimer _follow;
    private readonly Lock _configuring = new();
    private DnsForwardConfig _config = new();
    private IReadOnlyCollection<IPAddress> _own = [];
    private UpstreamSet _upstreams;
    private long _asked;
    private long _coalesced;
    private long _failed;
    private long _stale;
    private long _prefetched;

    public Forwarder(DnsServerOptions options, ILogger logger, TimeProvider time)
    {
        _options = options;
        _logger = logger;
        _time = time;
        _context = new ForwardContext(new UpstreamClient(time, options.UpstreamSocket), time, options);
        _cache = new AnswerCache(options.CacheBytes);
        _room = new QuestionRoom(options.ForwardsInFlight, options.ForwardsPerClient, options.ForwardTotal, time);
        _upstreams = MakeSet(HostResolvers.None, []);
        _follow = Supervisor.Timer("dns upstreams", OnTimer, FollowInterval, time);
    }

    public AnswerCache Cache => _cache;

    public UpstreamSet Upstreams => Volatile.Read(ref _upstreams);

    public long Asked => Interlocked.Read(ref _asked);

    public long Coalesced => Interlocked.Read(ref _coalesced);

    public long Failed => Interlocked.Read(ref _failed);

    public long Stale => Interlocked.Read(ref _stale);

    public long Prefetched => Interlocked.Read(ref _prefetched);

    public long Mismatches => _context.Client.Mismatches;

    /// <summary>Questions that were not put because too many were under way.</summary>
    public long Refused => _room.Refused;

    /// <param name="config">Where to forward.</param>
    /// <param name="own">Addresses we listen on; never forwarded to.</param>
    public void Apply(DnsForwardConfig config, IReadOnlyCollection<IPAddress> own)
    {
        lock (_configuring)
        {
            _config = config;
            _own = own;
        }

        Refresh();
    }

    /// <summary>Re-reads resolv.conf and replaces the upstreams when they changed.</summary>
    internal void Refresh()
    {
        lock (_configuring)
        {
            var resolvers = _config.Upstreams.Count > 0 || _config.ResolvConfPath is null
                ? HostResolvers.None with { Servers = [.. _config.Upstreams.Where(u => !_own.Contains(u.Address))] }
                : ResolvConfReader.Read(_config.ResolvConfPath, _own, ResolvConfReader.ReadFile);
            var current = _upstreams;
            if (resolvers.Equals(current.Resolvers) && SameDomains(_config.Domains, current.Domains))
                return;
            var next = MakeSet(resolvers, _config.Domains);
            Volatile.Write(ref _upstreams, next);
            current.Dispose();
            // Another server may know other names.
            _cache.Flush(null);
            Log.UpstreamsChanged(_logger, resolvers.Servers.Count == 0 ? "none" : string.Join(", ", resolvers.Servers));
            foreach (var upstream in next.All)
                upstream.Probes.CheckLoop();
        }
    }

    /// <summary>A live answer, or one that may be served past its time; null when upstreams must be asked. Does not allocate.</summary>
    public CacheEntry? Lookup(in CacheProbe probe, long now, out bool stale)
    {
        stale = false;
        if (_cache.Find(probe) is not { } entry)
            return null;
        if (now < entry.ExpiresAt && !Array.Exists(entry.Answer.Outranking, static server => server.IsUp))
        {
            entry.Hit();
            MaybePrefetch(entry, now);
            return entry;
        }

        if (now >= entry.StaleUntil)
            return null;
        stale = true;
        entry.Hit();
        Interlocked.Increment(ref _stale);
        return entry;
    }

    public uint AgeOf(CacheEntry entry, long now) => (uint)Math.Max(0, (now - entry.StoredAt) / _time.TimestampFrequency);

    /// <param name="query">What to find out.</param>
    /// <param name="client">Who wants to know it; default: the server itself.</param>
    public async Task<ForwardResult> ResolveAsync(UpstreamQuery query, ClientAddress client = default)
    {
        if (Upstreams.All.FirstOrDefault(upstream => upstream.Probes.IsLoopProbe(query.Name)) is { } looping)
        {
            if (looping.Probes.NoteLoop())
                Log.Loop(_logger, looping.Endpoint);
            return new(ForwardedAnswer.Failure(Rcode.Refused), ForwardOrigin.Failed, 0);
        }

        var now = _time.GetTimestamp();
        var probe = new CacheProbe(query.Name, query.Type, query.DnssecOk, query.CheckingDisabled, query.WantsAuthentic);
        if (Lookup(probe, now, out var stale) is { } hit)
            return new(hit.Answer, stale ? ForwardOrigin.Stale : ForwardOrigin.Cache, AgeOf(hit, now));

        var expired = Expired(query, now);
        var asking = AskAsync(query, client);
        if (expired is not null)
        {
            // A server that answers other queries may only be slow, and have newer records.
            if (!await IsDoneWithinAsync(asking, StaleTimeout) && (expired.StaleUntil != 0
                || !Upstreams.For(query.Name).Upstreams.Any(upstream => upstream.HeardAt >= now)
                || !await IsDoneWithinAsync(asking, _options.ForwardTotal - StaleTimeout)))
                return ServeStale(expired);
        }
        else if (!await IsDoneWithinAsync(asking, _options.ForwardTotal))
        {
            // The question goes on: who asks again in a moment gets what came meanwhile.
            return Fail();
        }

        var answer = await asking;
        if (answer is not null && (answer.Rcode is Rcode.NoError or Rcode.NxDomain || expired is null))
            return new(answer, ForwardOrigin.Upstream, 0);
        return expired is null ? Fail() : ServeStale(expired);
    }

    public void Dispose()
    {
        _follow.Dispose();
        Upstreams.Dispose();
    }

    private UpstreamSet MakeSet(HostResolvers resolvers, IReadOnlyList<DnsDomainUpstreams> domains) =>
        new(resolvers, domains, _context);

    private void OnTimer()
    {
        Refresh();
        foreach (var upstream in _options.UpstreamHeartbeat > TimeSpan.Zero ? Upstreams.All : [])
        {
            if (upstream.HeardAt is var heardAt && (heardAt is null || _time.GetElapsedTime(heardAt.Value) >= _options.UpstreamHeartbeat))
                upstream.Suspect(heardAt ?? 0);
        }
    }

    private CacheEntry? Expired(UpstreamQuery query, long now) =>
        _cache.Find(query) is { Answer.Rcode: Rcode.NoError or Rcode.NxDomain } entry
        && now < entry.ExpiresAt + Ticks(_options.MaxStale) ? entry : null;

    private ForwardResult ServeStale(CacheEntry entry)
    {
        // Another answer may have replaced it while the client waited.
        if (entry.IsReplaced)
            return Fail();
        var now = _time.GetTimestamp();
        entry.StaleUntil = now + Ticks(FailureRecheck);
        entry.Hit();
        Interlocked.Increment(ref _stale);
        return new(entry.Answer, ForwardOrigin.Stale, AgeOf(entry, now));
    }

    private ForwardResult Fail()
    {
        Interlocked.Increment(ref _failed);
        return new(ForwardedAnswer.Failure(Rcode.ServFail), ForwardOrigin.Failed, 0);
    }

    /// <summary>Joins the question already under way, or starts one.</summary>
    private Task<ForwardedAnswer?> AskAsync(UpstreamQuery query, ClientAddress client)
    {
        var mine = new Lazy<Task<ForwardedAnswer?>>(() => AskInTurnAsync(query, client));
        var shared = _inFlight.GetOrAdd(query, mine);
        if (shared != mine)
            Interlocked.Increment(ref _coalesced);
        return shared.Value;
    }

    private async Task<ForwardedAnswer?> AskInTurnAsync(UpstreamQuery query, ClientAddress client)
    {
        try
        {
            if (!await _room.EnterAsync(client))
                return null;
            try
            {
                return await AskAndStoreAsync(query);
            }
            finally
            {
                _room.Leave(client);
            }
        }
        finally
        {
            _inFlight.TryRemove(query, out _);
        }
    }

    private async Task<ForwardedAnswer?> AskAndStoreAsync(UpstreamQuery query)
    {
        Interlocked.Increment(ref _asked);
        var begun = _time.GetTimestamp();
        while (true)
        {
            var servers = Upstreams;
            var answer = await AskServersAsync(query, servers);
            if (servers == Upstreams)
                Store(query, answer);
            // Whoever waits is served by the new servers. Looked at after storing: what the old ones said is not to stay.
            if (servers != Upstreams)
                continue;
            DnsInstruments.Forward.Record(_time.GetElapsedTime(begun).TotalSeconds,
                new KeyValuePair<string, object?>("result", answer is null ? "failed" : "answered"));
            return answer;
        }
    }

    /// <summary>Some servers name an alias and leave it to the asker to follow it; clients' libraries do not.</summary>
    private async Task<ForwardedAnswer?> AskServersAsync(UpstreamQuery query, UpstreamSet servers)
    {
        var answer = await AskOnceAsync(query, servers);
        for (var followed = 0; answer?.OpenAlias is { } alias && followed < MaxAliasesFollowed; followed++)
        {
            if (await AskOnceAsync(query with { Name = alias }, servers) is not { Rcode: Rcode.NoError or Rcode.NxDomain } rest
                || new AnswerSanitizer().Join(query.Name, answer, rest) is not { } whole)
                break;
            answer = whole;
        }

        return answer is not null && Array.Exists(answer.Outranking, server => server.IsUp)
            ? answer.WithMaxTtl(FallbackTtl) with { Outranking = [] }
            : answer;
    }

    private async Task<ForwardedAnswer?> AskOnceAsync(UpstreamQuery query, UpstreamSet servers)
    {
        var group = servers.For(query.Name);
        var inOrder = group.InOrder();
        if (inOrder.Count == 0)
            return null;
        foreach (var upstream in inOrder)
            upstream.LastWanted = query;
        // Twice the time that a client waits: it asks again, and then finds a late answer in the cache.
        var (answer, server) = await ServerRace.RunAsync(query, inOrder, group.Kind, _context, _options.ForwardTotal * 2, servers.Replaced);
        return server is null ? answer : answer! with { Outranking = group.Outranking(server) };
    }

    private async Task<bool> IsDoneWithinAsync(Task asking, TimeSpan timeout)
    {
        if (asking.IsCompleted)
            return true;
        using var enough = new CancellationTokenSource();
        await Task.WhenAny(asking, Task.Delay(timeout < TimeSpan.Zero ? TimeSpan.Zero : timeout, _time, enough.Token));
        await enough.CancelAsync();
        return asking.IsCompleted;
    }

    private void Store(UpstreamQuery query, ForwardedAnswer? answer)
    {
        var now = _time.GetTimestamp();
        if (answer is { Rcode: Rcode.NoError or Rcode.NxDomain })
        {
            _cache.Put(new CacheEntry(query, answer, now, now + answer.Ttl * _time.TimestampFrequency));
            return;
        }

        // A failure must not push out an answer that could still be served.
        if (Expired(query, now) is { } expired)
            expired.StaleUntil = now + Ticks(FailureRecheck);
        else
            _cache.Put(new CacheEntry(query, answer ?? ForwardedAnswer.Failure(Rcode.ServFail), now, now + Ticks(FailureMemory)));
    }

    /// <summary>Asks again for an answer in demand before it expires, so that nobody has to wait for it.</summary>
    private void MaybePrefetch(CacheEntry entry, long now)
    {
        var life = entry.ExpiresAt - entry.StoredAt;
        if (entry.Hits < 3 || (entry.ExpiresAt - now) * 10 > life || life < 10 * _time.TimestampFrequency || !entry.TryBeginRefresh())
            return;
        Interlocked.Increment(ref _prefetched);
        Prefetch(entry.Query);
    }

    // By itself, because a closure is made where a method begins, and the way to a cached answer allocates nothing.
    private void Prefetch(UpstreamQuery query) => Supervisor.Begin("dns prefetch", "", () => Task.Run(() => AskAsync(query, default)));

    private long Ticks(TimeSpan span) => (long)(span.TotalSeconds * _time.TimestampFrequency);

    private static bool SameDomains(IReadOnlyList<DnsDomainUpstreams> a, IReadOnlyList<DnsDomainUpstreams> b) =>
        ReferenceEquals(a, b)
        || (a.Count == b.Count && a.Zip(b).All(
            p => p.First.Domain == p.Second.Domain && p.First.Upstreams.SequenceEqual(p.Second.Upstreams)));

    private static partial class Log
    {
        [LoggerMessage(Level = LogLevel.Information, Message = "upstream DNS servers are now: {Servers}")]
        public static partial void UpstreamsChanged(ILogger logger, string servers);

        [LoggerMessage(Level = LogLevel.Warning,
            Message = "DNS upstream {Upstream} forwards queries back to this node (a loop) and is not used until that is corrected")]
        public static partial void Loop(ILogger logger, IPEndPoint upstream);
    }
}
