using OverlayNet.Dns;
using OverlayNet.Dns.Forward;

namespace OverlayNet.UnitTests.Dns;

/// <summary>Names resolve through servers that lack one thing or another, before and after that was learnt, and no guard is lost by
/// it.</summary>
public sealed class UpstreamKindsTests : IDisposable
{
    private static readonly byte[] Evil = [6, 6, 6, 6];

    private readonly ManualTime _time = new();
    private readonly FakeUpstream _upstream = new() { TcpScript = _ => null };
    private readonly DnsTestServer _server;

    public UpstreamKindsTests() => _server = new DnsTestServer(
        SampleConfig.Config with { Forward = new DnsForwardConfig { Upstreams = [_upstream.Endpoint] } },
        options: new DnsServerOptions { ClientQueriesPerSecond = 0, ForwardTotal = TimeSpan.FromMinutes(10) },
        time: _time);

    public void Dispose()
    {
        _server.Dispose();
        _upstream.Dispose();
    }

    private static byte[] Good(byte[] query) => FakeUpstream.Answer(query, "192.0.2.80");

    [Fact]
    public void Even_the_shortest_name_is_asked_with_a_capital_letter() => Assert.All(Enumerable.Range(0, 100),
        _ => Assert.True(IsMixed(new UpstreamQuery(DnsName.Encode("1.a"), RrType.A, false, false, false).Encode())));

    private static bool IsMixed(byte[] query) => FakeUpstream.Name(query).Any(char.IsAsciiLetterUpper);

    private static byte[] LowerCased(byte[] answer)
    {
        for (var i = 12; answer[i] != 0; i++)
            answer[i] = DnsName.ToLower(answer[i]);
        return answer;
    }

    /// <summary>Nothing comes: time passes.</summary>
    private IEnumerable<byte[]> Silence()
    {
        _time.Advance(new DnsServerOptions().UpstreamTry);
        return [];
    }

    private void AllResolve()
    {
        for (var i = 0; i < 6; i++)
            Assert.Equal(["192.0.2.80"], _server.Ask($"averylongname{i}.example", RrType.A).Data);
    }

    [Theory]
    [InlineData(Rcode.FormErr)]
    [InlineData(Rcode.NotImp)]
    [InlineData(Rcode.ServFail)]
    [InlineData(Rcode.Refused)]
    public void AServerThatRefusesEdnsIsAskedWithout(Rcode rcode)
    {
        _upstream.Script = query => [FakeUpstream.HasEdns(query) ? FakeUpstream.Message(query, (int)rcode, []) : Good(query)];
        AllResolve();
        Assert.False(FakeUpstream.HasEdns(_upstream.Seen[^1]));
        // By then it is known, and asked once a name.
        var asked = _upstream.Queries;
        _server.Ask("another.example", RrType.A);
        Assert.Equal(asked + 1, _upstream.Queries);
        // For a while: it may have been mended.
        _time.Advance(TimeSpan.FromMinutes(11));
        _server.Ask("later.example", RrType.A);
        Assert.Contains(_upstream.Seen[(asked + 1)..], FakeUpstream.HasEdns);
    }

    [Fact]
    public void AnErrorWithoutTheQuestionCountsToo()
    {
        _upstream.Script = query => [FakeUpstream.HasEdns(query) ? [query[0], query[1], 0x81, 0x81, 0, 0, 0, 0, 0, 0, 0, 0] : Good(query)];
        AllResolve();
    }

    [Fact]
    public void AServerThatDropsEdnsIsAskedWithout()
    {
        _upstream.Script = query => FakeUpstream.HasEdns(query) ? Silence() : [Good(query)];
        AllResolve();
        Assert.False(FakeUpstream.HasEdns(_upstream.Seen[^1]));
        // Signatures travel with EDNS only, so it is tried for whoever wants them.
        _server.Ask("signed.example", RrType.A, q => (q.Edns, q.DnssecOk) = (true, true));
        lock (_upstream.Seen)
            Assert.Contains(_upstream.Seen,
                query => FakeUpstream.Name(query).StartsWith("signed", StringComparison.OrdinalIgnoreCase) && FakeUpstream.HasEdns(query));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AServerThatKnowsLowerCaseOnlyIsAskedSo(bool hasTcp)
    {
        if (hasTcp)
            _upstream.TcpScript = Good;
        _upstream.Script = query => [IsMixed(query) ? FakeUpstream.Message(query, 3, []) : Good(query)];
        AllResolve();
        Assert.False(IsMixed(_upstream.Seen[^1]));
        Assert.Equal((int)Rcode.NoError, _server.Ask("final.example", RrType.A).Rcode);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AServerThatAnswersInLowerCaseIsBelievedWhenConfirmed(bool hasTcp)
    {
        if (hasTcp)
            _upstream.TcpScript = Good;
        _upstream.Script = query => [LowerCased(Good(query))];
        AllResolve();
        Assert.False(IsMixed(_upstream.Seen[^1]));
    }

    [Fact]
    public void AServerThatOnlyTakesTcpIsAskedSo()
    {
        var (gate, isTimePassing) = (new Lock(), true);
        _upstream.Script = _ =>
        {
            lock (gate)
                return isTimePassing ? Silence() : [];
        };
        _upstream.TcpScript = Good;
        AllResolve();
        // Otherwise a late retransmission would make the next TCP query time out.
        lock (gate)
            isTimePassing = false;
        Assert.Equal(["192.0.2.80"], _server.Ask("another.example", RrType.A).Data);
        // By name, because retransmissions of the earlier queries may still arrive.
        lock (_upstream.Seen)
            Assert.DoesNotContain("another.example", _upstream.Seen.Select(query => FakeUpstream.Name(query).TrimEnd('.')),
                StringComparer.OrdinalIgnoreCase);
    }

    [Fact]
    public void WhatIsCutOffServesWhereThereIsNoTcp()
    {
        _upstream.Script =
            query => [FakeUpstream.Message(query, 0, [(FakeUpstream.Name(query), RrType.A, 60, [192, 0, 2, 80])], flags1: 2)];
        var reply = _server.Ask("a.example", RrType.A);
        Assert.Equal(["192.0.2.80"], reply.Data);
        Assert.True(reply.Tc);
        Assert.False(_server.ExchangeTcp(TestQuery.Build("a.example", RrType.A))[0].Tc);
    }

    [Fact]
    public void AServerThatFailsAtFirstIsAskedAgain()
    {
        var failures = 0;
        _upstream.Script = query => [failures++ < 2 ? FakeUpstream.Message(query, 2, []) : Good(query)];
        _upstream.TcpScript = Good;
        Assert.Equal(["192.0.2.80"], _server.Ask("a.example", RrType.A).Data);
    }

    [Fact]
    public void AReferralLeadsToTheNextServer()
    {
        using var second = new FakeUpstream();
        _upstream.Script = query =>
        {
            var referral = FakeUpstream.Message(query, 0, [], [("example.", RrType.NS, 60, TestQuery.Wire("ns.example"))]);
            referral[3] &= 0x7F; // recursion is not available
            return [referral];
        };
        _server.Server.Apply(
            SampleConfig.Config with { Forward = new DnsForwardConfig { Upstreams = [_upstream.Endpoint, second.Endpoint] } });
        Assert.Equal(["192.0.2.80"], _server.Ask("a.example", RrType.A).Data);
    }

    [Fact]
    public void AliasesThatTheServerDoesNotFollowAreFollowed()
    {
        _upstream.Script = query => FakeUpstream.Name(query).ToLowerInvariant() switch
        {
            "a.example." => [FakeUpstream.Message(query, 0, [(FakeUpstream.Name(query), RrType.CNAME, 60, TestQuery.Wire("b.example"))])],
            "b.example." => [FakeUpstream.Message(query, 0, [("b.example.", RrType.CNAME, 60, TestQuery.Wire("c.test"))])],
            _ => [Good(query)],
        };
        Assert.Equal(["b.example.", "c.test.", "192.0.2.80"], _server.Ask("a.example", RrType.A).Data);
        Assert.Equal(["b.example."], _server.Ask("a.example", RrType.CNAME).Data);
    }

    [Fact]
    public void LongChainsOfAliasesComeWhole()
    {
        _upstream.Script = query =>
        [
            FakeUpstream.Message(query, 0,
            [
                (FakeUpstream.Name(query), RrType.CNAME, 60, TestQuery.Wire("n1.example")),
                .. Enumerable.Range(1, 40).Select(i => ($"n{i}.example.", RrType.CNAME, 60u, TestQuery.Wire($"n{i + 1}.example"))),
                ("n41.example.", RrType.A, 60, [192, 0, 2, 80]),
            ]),
        ];
        Assert.Equal("192.0.2.80", _server.Ask("a.example", RrType.A, q => q.Edns = true).Data.Last());
    }

    [Fact]
    public void SurplusRecordsCostNoTruncation()
    {
        _upstream.Script = query =>
        [
            FakeUpstream.Message(
                query, 0, [(FakeUpstream.Name(query), RrType.A, 60, [192, 0, 2, 80])],
                [.. Enumerable.Range(0, 25).Select(
                    i => ("example.", RrType.NS, 60u, TestQuery.Wire($"a-name-server-with-a-long-name-{i}.example")))]),
        ];
        var reply = _server.Ask("a.example", RrType.A);
        Assert.False(reply.Tc);
        Assert.Equal(["192.0.2.80"], reply.Data);
        Assert.InRange(reply.Authorities.Count, 1, 24);
    }

    [Fact]
    public void SilenceAboutOneNameIsThatNames()
    {
        _upstream.Script = query => FakeUpstream.Name(query).Contains("dead", StringComparison.OrdinalIgnoreCase) ? [] : [Good(query)];
        using var client = new System.Net.Sockets.UdpClient("127.0.0.1", _server.Port);
        for (var i = 0; i < 20; i++)
            client.Send(TestQuery.Build($"n{i}.dead", RrType.A));
        AllResolve();
        Assert.Equal("up", _server.Server.GetMetrics().Upstreams[0].State);
    }

    [Fact]
    public async Task ALateAnswerCounts()
    {
        byte[]? first = null;
        _upstream.Script = query =>
        {
            first ??= query;
            return _upstream.Queries < 5 ? Silence() : [];
        };
        var asking = Task.Run(() => _server.Ask("slow.example", RrType.A).Data.ToList());
        Assert.True(SpinWait.SpinUntil(() => _upstream.Queries >= 5, DnsTestServer.Timeout));
        _upstream.AnswerLate(first!, Good(first!));
        Assert.Equal(["192.0.2.80"], await asking);
    }

    /// <summary>
    /// Somebody who sees every question and is faster than the server, but cannot stand in for it over TCP, teaches us nothing.
    /// </summary>
    [Fact]
    public void NobodyTeachesUsToDropTheGuardOfLetterCase()
    {
        _upstream.TcpScript = Good;
        byte[] Forged(byte[] query) => FakeUpstream.Message(query, 0, [(FakeUpstream.Name(query), RrType.A, 60, Evil)]);
        _upstream.Script = query => [IsMixed(query) ? LowerCased(Forged(query)) : Forged(query)];
        for (var i = 0; i < 10; i++)
            Assert.Equal(["192.0.2.80"], _server.Ask($"averylongname{i}.example", RrType.A).Data);
        _upstream.Script = query => [IsMixed(query) ? FakeUpstream.Message(query, 3, []) : Forged(query)];
        for (var i = 0; i < 10; i++)
            Assert.Equal(["192.0.2.80"], _server.Ask($"anotherlongname{i}.example", RrType.A).Data);
        _upstream.Script = query => [Good(query)];
        _server.Ask("averylongname.test", RrType.A);
        Assert.True(IsMixed(_upstream.Seen[^1]));
    }

    /// <summary>In every state that may be learnt, what does not match the question is refused, and nothing more is given up.</summary>
    [Theory]
    [InlineData("nothing", true)]
    [InlineData("nothing", false)]
    [InlineData("EDNS", true)]
    [InlineData("EDNS", false)]
    [InlineData("capitals", true)]
    [InlineData("capitals", false)]
    [InlineData("repeating capitals", true)]
    [InlineData("repeating capitals", false)]
    [InlineData("UDP", true)]
    public void GuessesAreRefusedWhateverWasLearnt(string lacking, bool hasTcp)
    {
        IEnumerable<byte[]> Server(byte[] query) => lacking switch
        {
            "nothing" => [Good(query)],
            "EDNS" => [FakeUpstream.HasEdns(query) ? FakeUpstream.Message(query, 1, []) : Good(query)],
            "capitals" => [IsMixed(query) ? FakeUpstream.Message(query, 3, []) : Good(query)],
            "repeating capitals" => [LowerCased(Good(query))],
            _ => Silence(),
        };
        byte[] Forged(byte[] query) => FakeUpstream.Message(query, 0, [(FakeUpstream.Name(query), RrType.A, 60, Evil)]);
        byte[] OfAnotherId(byte[] query) => Forged([(byte)~query[0], .. query[1..]]);
        byte[] OfAnotherName(byte[] query) => Forged([.. query[..13], (byte)'x', .. query[14..]]);
        if (hasTcp)
        {
            _upstream.TcpScript = Good;
        }
        else
        {
            // That there is no TCP shows when an answer is cut off.
            _upstream.Script =
                query => [FakeUpstream.Message(query, 0, [(FakeUpstream.Name(query), RrType.A, 60, [192, 0, 2, 80])], flags1: 2)];
            for (var i = 0; i < 4; i++)
                Assert.Equal(["192.0.2.80"], _server.Ask($"cut{i}.example", RrType.A).Data);
        }

        _upstream.Script = Server;
        AllResolve();

        _upstream.Script = query => [OfAnotherId(query), OfAnotherName(query), .. Server(query)];
        for (var i = 0; i < 10; i++)
            Assert.Equal(["192.0.2.80"], _server.Ask($"guessed{i}.example", RrType.A).Data);

        // So many guesses that the answer is not waited for. Without TCP nobody can tell, and nothing is believed.
        _upstream.Script = query => Enumerable.Repeat(OfAnotherId(query), 30);
        string[] expected = hasTcp ? ["192.0.2.80"] : [];
        for (var i = 0; i < 5; i++)
            Assert.Equal(expected, AskWhileTimePasses($"flooded{i}.example").Data);

        _upstream.Script = Server;
        _time.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal(["192.0.2.80"], _server.Ask("averylongname.test", RrType.A).Data);
        lock (_upstream.Seen)
            Assert.Equal(lacking is "nothing" or "EDNS" or "UDP", IsMixed(_upstream.Seen[^1]));
    }

    private Reply AskWhileTimePasses(string name)
    {
        var asking = Task.Run(() => _server.Ask(name, RrType.A));
        while (!asking.Wait(TimeSpan.FromMilliseconds(10)))
            _time.Advance(TimeSpan.FromSeconds(10));
        return asking.Result;
    }
}
