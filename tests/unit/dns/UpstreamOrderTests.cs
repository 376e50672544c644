using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Dns;
using OverlayNet.Dns.Forward;

namespace OverlayNet.UnitTests.Dns;

/// <summary>A preferred server and a fallback that have different records. The clock moves only when a test moves it.</summary>
public sealed class UpstreamOrderTests : IDisposable
{
    private const string Inside = "192.0.2.1", Outside = "192.0.2.2";

    private readonly ManualTime _time = new();
    private readonly FakeUpstream _preferred = new() { TcpScript = _ => null, ScriptsProbes = true };
    private readonly FakeUpstream _fallback = new() { TcpScript = _ => null, ScriptsProbes = true };
    private readonly Forwarder _forwarder;

    public UpstreamOrderTests()
    {
        _preferred.Script = query => [FakeUpstream.Answer(query, Inside)];
        _fallback.Script = query => [FakeUpstream.Answer(query, Outside)];
        // The servers stand for public ones.
        _forwarder = new Forwarder(new DnsServerOptions { NeedsRandomCase = _ => true }, NullLogger.Instance, _time);
        _forwarder.Apply(new DnsForwardConfig { Upstreams = [_preferred.Endpoint, _fallback.Endpoint] }, []);
    }

    private Upstream Preferred => _forwarder.Upstreams.All[0];

    public void Dispose()
    {
        _forwarder.Dispose();
        _preferred.Dispose();
        _fallback.Dispose();
    }

    [Fact]
    public async Task A_slow_answer_of_a_healthy_server_wins_and_the_fallback_never_sees_the_name()
    {
        var (asking, first) = AskSlowName();
        Advance(3000);
        _preferred.AnswerLate(first, FakeUpstream.Answer(first, Inside));

        Assert.Equal((Inside, 60u), Result(await asking));
        Assert.Equal(0, _fallback.Queries);
        Assert.True(Preferred is { IsUp: true, Losses.IsLossy: false });
    }

    [Fact]
    public async Task A_server_that_suddenly_needs_three_seconds_for_everything_beats_the_fallbacks_NXDOMAIN()
    {
        await Ask("fast.example");
        _preferred.Script = _ => [];
        _fallback.Script = query => [Absent(query)];
        var first = Ask("one.example");
        Until(() => SentToPreferred("one.example") is not null);
        Advance(400);
        Until(() => Preferred.IsSuspect);
        Advance(1800);
        var second = Ask("two.example");
        // Each NXDOMAIN is confirmed by a second query.
        Until(() => SentToPreferred("two.example") is not null && _fallback.Queries == 4);
        Advance(800);

        foreach (var query in new[] { SentToPreferred("one.example")!, SentToPreferred("two.example")! })
            _preferred.AnswerLate(query, FakeUpstream.Answer(query, Inside));

        Assert.All(await Task.WhenAll(first, second), result => Assert.Equal((Inside, 60u), Result(result)));
    }

    [Fact]
    public async Task A_dead_server_delays_NXDOMAIN_only_at_first()
    {
        _preferred.Script = _ => [];
        _fallback.Script = query => [Absent(query)];
        var first = Ask("one.example");
        PassTimeUntil(() => first.IsCompleted && Preferred.UntilAbandoned <= TimeSpan.Zero);

        // No time passes.
        Assert.All([await first, await Ask("two.example")], result => Assert.Equal(Rcode.NxDomain, result.Answer.Rcode));
    }

    [Fact]
    public async Task A_server_without_its_uplink_still_answers_for_its_own_zone()
    {
        _preferred.Script = _ => [];
        _fallback.Script = query => [FakeUpstream.Name(query).Contains("corp", StringComparison.OrdinalIgnoreCase)
            ? Absent(query)
            : FakeUpstream.Answer(query, Outside)];

        // The first answer is too late for its client, and shows that the server is worth waiting for.
        Abandon("one.example");
        await Ask("a.corp");
        AnswerLate("a.corp");
        Until(() => Preferred.IsUp);
        Abandon("two.example");
        var asking = Ask("b.corp");
        // Counted by name: a repetition of the last query may still be in flight.
        Until(() =>
        {
            lock (_fallback.Seen)
                return _fallback.Seen.Count(packet => IsFor(packet, "b.corp")) == 2;
        });
        Advance(50);
        AnswerLate("b.corp");

        Assert.Equal((Inside, 60u), Result(await asking));

        void Abandon(string name)
        {
            var outside = Ask(name);
            PassTimeUntil(() => outside.IsCompleted && Preferred.UntilAbandoned <= TimeSpan.Zero);
        }

        void AnswerLate(string name)
        {
            Until(() => SentToPreferred(name) is not null);
            _preferred.AnswerLate(SentToPreferred(name)!, FakeUpstream.Answer(SentToPreferred(name)!, Inside));
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Among_equal_servers_one_that_loses_queries_or_drops_a_domain_costs_no_time(bool isLossy)
    {
        for (var i = 0; i < 6; i++)
        {
            if (isLossy)
                Preferred.Losses.Lost(Query($"n{i}.example"));
            else
                Preferred.Timeouts.TimedOut(Query($"n{i}.example"));
        }

        _preferred.Script = _ => [];
        var context = new ForwardContext(new UpstreamClient(_time, new DnsServerOptions().UpstreamSocket), _time, new DnsServerOptions());

        // No time passes.
        var (_, winner) = await ServerRace.RunAsync(Query("new.example"), _forwarder.Upstreams.All, RaceKind.Equal, context,
            TimeSpan.FromSeconds(9), CancellationToken.None).WaitAsync(TimeSpan.FromMinutes(1));

        Assert.Equal(_fallback.Endpoint, winner!.Endpoint);
    }

    [Fact]
    public async Task A_slow_answer_also_wins_over_an_expired_one()
    {
        await Ask("slow.example");
        Advance(61_000);
        var (asking, first) = AskSlowName();
        Advance(2500);
        _preferred.AnswerLate(first, FakeUpstream.Answer(first, "192.0.2.9"));

        Assert.Equal(("192.0.2.9", 60u), Result(await asking));
    }

    [Fact]
    public async Task A_name_that_a_healthy_server_never_answers_goes_to_the_fallback_and_is_cached_briefly()
    {
        var (asking, _) = AskSlowName();
        Advance(3200);

        Assert.Equal((Outside, 2u), Result(await asking));
        Assert.True(Preferred.IsUp);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task After_an_error_the_fallbacks_answer_is_cached_briefly(int rcode)
    {
        _preferred.Script = query => [FakeUpstream.Message(query, 2, [])];
        _fallback.Script = query => [rcode == 0 ? FakeUpstream.Answer(query, Outside) : Absent(query)];
        Assert.Equal((Rcode)rcode, (await Ask("db.example")).Answer.Rcode);
        Assert.Equal(ForwardOrigin.Cache, (await Ask("db.example")).Origin);

        _preferred.Script = query => [FakeUpstream.Answer(query, Inside)];
        Advance(2000);
        Assert.Equal((Inside, 60u), Result(await Ask("db.example")));
    }

    [Fact]
    public async Task A_server_that_loses_queries_gets_them_again_and_is_demoted_until_it_recovers()
    {
        var seen = new ConcurrentDictionary<string, bool>(StringComparer.OrdinalIgnoreCase) { ["."] = true };
        _preferred.Script = query => seen.TryAdd(FakeUpstream.Name(query), true) ? [] : [FakeUpstream.Answer(query, Inside)];
        for (var i = 0; !Preferred.Losses.IsLossy; i++)
        {
            Assert.InRange(i, 0, 20);
            var asking = Ask($"n{i}.example");
            Until(() => seen.ContainsKey($"n{i}.example."));
            Advance(800);
            Assert.Equal(Inside, Result(await asking).Address);
            Advance(800);
        }

        _preferred.Script = _ => [];
        Assert.Equal((Outside, 2u), Result(await Ask("now.example")));

        _preferred.Script = query => [FakeUpstream.Answer(query, Inside)];
        PassTimeUntil(() => !Preferred.Losses.IsLossy && !Preferred.IsSuspect);
        Assert.Equal((Inside, 60u), Result(await Ask("later.example")));
    }

    [Fact]
    public async Task A_query_that_its_repeat_overtakes_is_not_lost()
    {
        var first = new ConcurrentDictionary<string, byte[]>(StringComparer.OrdinalIgnoreCase);
        var repeated = new ConcurrentDictionary<string, bool>(StringComparer.OrdinalIgnoreCase);
        // One repeat of each name is answered. An answer to another repeat or to a probe could be taken for the late one below.
        _preferred.Script = query =>
            FakeUpstream.Name(query) is var name && name != "." && !first.TryAdd(name, query) && repeated.TryAdd(name, true)
                ? [FakeUpstream.Answer(query, Inside)]
                : [];
        for (var i = 0; i < 8; i++)
        {
            var (name, wait) = ($"n{i}.example.", Preferred.Wait);
            var asking = Ask(name);
            Until(() => first.ContainsKey(name));
            _time.Advance(wait + TimeSpan.FromMilliseconds(1));
            Assert.Equal(Inside, Result(await asking).Address);
            _time.Advance(TimeSpan.FromMilliseconds(1500) - wait);

            var heardAt = Preferred.HeardAt;
            _preferred.AnswerLate(first[name], FakeUpstream.Answer(first[name], Inside));
            Until(() => Preferred.HeardAt > heardAt);
            Advance(200);
        }

        Assert.False(Preferred.IsDown);
        Assert.Null(Preferred.Losses.LastLost);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_lossy_server_is_waited_for_when_the_fallback_does_not_know_the_name(bool losesAll)
    {
        for (var i = 0; i < 6; i++)
        {
            Preferred.Losses.Lost(Query($"n{i}.example"));
            if (!losesAll)
                Preferred.Losses.Answered();
        }

        _preferred.Script = _ => [];
        _fallback.Script = query => [Absent(query)];
        var asking = Ask("internal.example");
        // NXDOMAIN is confirmed by a second query, in lower case.
        Until(() => _preferred.Queries == 1 && _fallback.Queries == 2);
        Advance(200);
        _preferred.AnswerLate(_preferred.Seen[0], FakeUpstream.Answer(_preferred.Seen[0], Inside));

        Assert.Equal((Inside, 60u), Result(await asking));
    }

    [Theory]
    [InlineData("t9.blocked.example", (int)RrType.AAAA)]
    [InlineData("db.corp.example", (int)RrType.A)]
    public async Task Timeouts_for_one_domain_and_type_do_not_demote_the_server_for_others(string name, int type)
    {
        await TimeOut("t1.blocked.example", "t2.blocked.example", "t3.blocked.example");
        // No time passes.
        Assert.Equal((Outside, 2u), Result(await Ask("t4.blocked.example")));

        var asking = _forwarder.ResolveAsync(Query(name) with { Type = (RrType)type }).WaitAsync(TimeSpan.FromMinutes(1));
        Until(() => SentToPreferred(name) is not null);
        Advance(600);
        var first = SentToPreferred(name)!;
        _preferred.AnswerLate(first,
            FakeUpstream.Message(first, 0, [(FakeUpstream.Name(first), (RrType)type, 60, new byte[type == (int)RrType.A ? 4 : 16])]));

        Assert.Equal(("0.0.0.0", 60u), Result(await asking));
        Assert.DoesNotContain(_fallback.Seen.ToArray(), packet => IsFor(packet, name));
    }

    [Fact]
    public async Task A_server_that_answers_only_probes_gets_less_time_until_it_answers_a_client()
    {
        await TimeOut("a.one.example", "a.two.example", "a.three.example");
        var asking = Ask("a.four.example");
        Until(() => SentToPreferred("a.four.example") is not null);
        Advance(800);
        Assert.Equal((Outside, 2u), Result(await asking));

        _preferred.Script = query => [FakeUpstream.Answer(query, Inside)];
        Assert.Equal((Inside, 60u), Result(await Ask("a.five.example")));
        Assert.Equal(TimeoutPattern.None, Preferred.Timeouts.PatternFor(Query("a.six.example")));
    }

    [Fact]
    public async Task A_domain_returns_to_the_preferred_server_with_its_first_answer()
    {
        await TimeOut("t1.zone.example", "t2.zone.example", "t3.zone.example");
        _preferred.Script = query => [FakeUpstream.Answer(query, Inside)];

        await Ask("t4.zone.example");

        Until(() => Preferred.Timeouts.PatternFor(Query("t5.zone.example")) == TimeoutPattern.None);
        Assert.Equal((Inside, 60u), Result(await Ask("t5.zone.example")));
    }

    [Fact]
    public async Task A_dead_server_is_left_alone_until_it_answers_a_probe_and_then_outranks_the_cache()
    {
        _preferred.Script = _ => [];
        var asking = Ask("a.example");
        Advance(400);
        Until(() => Preferred.IsSuspect);
        Advance(1600);
        Assert.Equal((Outside, 60u), Result(await asking));
        Assert.True(Preferred.IsDown);
        Assert.Empty(_forwarder.Upstreams.Outages);

        // No time passes, so none of them waits for it.
        for (var i = 0; i < 20; i++)
            Assert.Equal((Outside, 60u), Result(await Ask($"b{i}.example")));

        _preferred.Script = query => [FakeUpstream.Answer(query, Inside)];
        PassTimeUntil(() => Preferred.IsUp);
        Assert.Equal((Inside, 60u), Result(await Ask("b0.example")));
    }

    [Fact]
    public void A_server_that_nobody_asks_is_reported_when_it_is_dead_from_the_start_or_dies_later()
    {
        using var idle = new Forwarder(new DnsServerOptions { UpstreamHeartbeat = TimeSpan.FromSeconds(2) }, NullLogger.Instance, _time);
        _preferred.Script = _ => [];
        idle.Apply(new DnsForwardConfig { Upstreams = [_preferred.Endpoint] }, []);
        for (var outage = 0; outage < 2; outage++)
        {
            _preferred.Script = _ => [];
            PassTimeUntil(() => idle.Upstreams.Outages.Any(one => one.Servers is [(_, UpstreamFault.Down)]));
            _preferred.Script = query => [FakeUpstream.Answer(query, Inside)];
            PassTimeUntil(() => !idle.Upstreams.Outages.Any());
        }
    }

    [Fact]
    public async Task A_server_that_answers_after_its_client_has_given_up_stays_down()
    {
        _forwarder.Apply(new DnsForwardConfig { Upstreams = [_preferred.Endpoint] }, []);
        _preferred.Script = _ => [];
        var asking = Ask("late.example");
        Until(() => SentToPreferred("late.example") is not null);
        PassTimeUntil(() => asking.IsCompleted);
        Advance(1000);

        var first = SentToPreferred("late.example")!;
        _preferred.AnswerLate(first, FakeUpstream.Answer(first, Inside));

        Assert.Equal((Inside, 60u), Result(await Ask("late.example")));
        Assert.Single(_forwarder.Upstreams.Outages);
    }

    [Fact]
    public async Task One_refusal_exposes_a_server_that_has_stopped_resolving()
    {
        await Ask("known.example");
        _preferred.Script = query => [FakeUpstream.Message(query, 5, [])];
        await Ask("new.example");
        Until(() => Preferred.HasStoppedResolving);
        Assert.Empty(_forwarder.Upstreams.Outages);

        _preferred.Script = query => [FakeUpstream.Answer(query, Inside)];
        await Ask("again.example");
        Assert.False(Preferred.IsRejecting);
    }

    [Fact]
    public async Task A_server_that_refuses_all_but_its_own_zone_has_not_stopped_resolving()
    {
        _preferred.Script = query =>
            [IsFor(query, "own.example") ? FakeUpstream.Answer(query, Inside) : FakeUpstream.Message(query, 5, [])];
        await Ask("own.example");
        Preferred.Probes.WasKnownNameRejected = true;
        for (var i = 0; i < 4; i++)
            await Ask($"other{i}.example");

        Until(() => Preferred.Probes is { WasRejected: true, WasKnownNameRejected: false });
        Assert.False(Preferred.IsRejecting);
    }

    [Fact]
    public async Task Servers_that_refuse_everything_are_reported()
    {
        _preferred.Script = _fallback.Script = query => [FakeUpstream.Message(query, 5, [])];
        for (var i = 0; i < 3; i++)
            await Ask($"n{i}.example");
        Until(() => _forwarder.Upstreams.Outages.Any());

        _fallback.Script = query => [FakeUpstream.Answer(query, Outside)];
        await Ask("again.example");
        Assert.Empty(_forwarder.Upstreams.Outages);
    }

    [Fact]
    public async Task A_server_that_is_down_and_refuses_connections_costs_no_time()
    {
        _forwarder.Apply(new DnsForwardConfig { Upstreams = [new(IPAddress.Parse("127.3.2.1"), 9)] }, []);
        var first = Ask("a.example");
        PassTimeUntil(() => first.IsCompleted && Preferred.IsDown);

        Assert.Equal(Rcode.ServFail, (await Ask("b.example")).Answer.Rcode);
    }

    [Fact]
    public async Task A_corrected_loop_recovers()
    {
        using var loop = new UdpClient(new IPEndPoint(IPAddress.Loopback, 0));
        _forwarder.Apply(new DnsForwardConfig { Upstreams = [(IPEndPoint)loop.Client.LocalEndPoint!] }, []);
        var probe = await loop.ReceiveAsync();
        await _forwarder.ResolveAsync(Query(FakeUpstream.Name(probe.Buffer)) with { Type = RrType.TXT });
        Assert.Equal(UpstreamFault.Loop, Assert.Single(Assert.Single(_forwarder.Upstreams.Outages).Servers).Fault);

        PassTimeUntil(() => !Preferred.IsLooping);
    }

    private static UpstreamQuery Query(string name) => new(DnsName.Encode(name.TrimEnd('.')), RrType.A, false, false, false);

    private static byte[] Absent(byte[] query) =>
        FakeUpstream.Message(query, 3, [], [("example.", RrType.SOA, 300, FakeUpstream.Soa("example", 300))]);

    private static (string Address, uint Ttl) Result(ForwardResult result) =>
        (string.Join('.', result.Answer.Body.TakeLast(4)), result.Answer.Ttl);

    private static void Until(Func<bool> condition) => Assert.True(SpinWait.SpinUntil(condition, DnsTestServer.Timeout));

    private Task<ForwardResult> Ask(string name) =>
        _forwarder.ResolveAsync(Query(name)).WaitAsync(TimeSpan.FromMilliseconds(DnsTestServer.Timeout));

    private void Advance(int milliseconds) => _time.Advance(TimeSpan.FromMilliseconds(milliseconds));

    private void PassTimeUntil(Func<bool> condition) => Until(() =>
    {
        Advance(20);
        Thread.Sleep(2);
        return condition();
    });

    private static bool IsFor(byte[] packet, string name) =>
        FakeUpstream.Name(packet).Equals($"{name}.", StringComparison.OrdinalIgnoreCase);

    private byte[]? SentToPreferred(string name)
    {
        lock (_preferred.Seen)
            return _preferred.Seen.Find(packet => IsFor(packet, name));
    }

    /// <summary>Asks for the names at once. From now on, the preferred server answers only probes.</summary>
    private async Task TimeOut(params string[] names)
    {
        _preferred.Script = query => FakeUpstream.Name(query) == "." ? [FakeUpstream.Message(query, 0, [])] : [];
        var (askedAt, asking) = (_time.GetTimestamp(), names.Select(Ask).ToList());
        Until(() => names.All(name => SentToPreferred(name) is not null));
        Advance(400);
        Until(() => Preferred.HeardAt > askedAt);
        Advance(3200);
        Assert.All(await Task.WhenAll(asking), result => Assert.Equal((Outside, 2u), Result(result)));
    }

    /// <summary>Returns when the first timeout has passed, and the preferred server has answered the probe that followed.</summary>
    private (Task<ForwardResult> Asking, byte[] FirstDatagram) AskSlowName()
    {
        byte[]? first = null;
        _preferred.Script = query =>
        {
            first ??= query;
            return FakeUpstream.Name(query) == "." ? [FakeUpstream.Message(query, 0, [])] : [];
        };
        var (askedAt, asking) = (_time.GetTimestamp(), Ask("slow.example"));
        Until(() => first is not null);
        Advance(400);
        Until(() => Preferred.HeardAt > askedAt);
        return (asking, first!);
    }
}
