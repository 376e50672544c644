using System.Net;
using System.Net.Sockets;
using OverlayNet.Dns;

namespace OverlayNet.UnitTests.Dns;

public sealed class ForwardingTests : IDisposable
{
    // Only a test makes time pass: a busy machine must not look like an upstream that is silent.
    private readonly ManualTime _time = new();
    private readonly FakeUpstream _upstream = new();
    private readonly DnsTestServer _server;

    public ForwardingTests() => _server = Server(Config(_upstream), Options);

    private static DnsServerOptions Options => new()
    {
        ClientQueriesPerSecond = 0,
        UpstreamTry = TimeSpan.FromMilliseconds(500),
        ForwardTotal = TimeSpan.FromMilliseconds(3000),
    };

    private DnsTestServer Server(DnsConfig config, DnsServerOptions options) => new(config, options: options, time: _time);

    /// <summary>An upstream's silence: the time of a try passes.</summary>
    private IEnumerable<byte[]> Silence(byte[] query)
    {
        _time.Advance(Options.UpstreamTry);
        return [];
    }

    private static DnsConfig Config(params FakeUpstream[] upstreams) =>
        SampleConfig.Config with { Forward = new DnsForwardConfig { Upstreams = [.. upstreams.Select(u => u.Endpoint)] } };

    public void Dispose()
    {
        _server.Dispose();
        _upstream.Dispose();
    }

    [Fact]
    public void OutsideNamesAreForwardedOnceAndThenKept()
    {
        var reply = _server.Ask("www.Example.com", RrType.A);
        Assert.Equal(["192.0.2.80"], reply.Data);
        Assert.Equal("www.Example.com. A", reply.Question);
        Assert.Equal("www.Example.com.", reply.Answers[0].Name);
        Assert.False(reply.Aa);
        Assert.Equal(["192.0.2.80"], _server.Ask("WWW.example.com", RrType.A, q => q.Edns = true).Data);
        Assert.Equal(1, _upstream.Queries);
        Assert.Equal(1, _server.Server.FlushCache("example.com"));
        _server.Ask("www.example.com", RrType.A);
        Assert.Equal(2, _upstream.Queries);
    }

    [Fact]
    public void OwnedAndSingleLabelNamesNeverLeak()
    {
        foreach (var name in new[] { "web", "absent", "absent.front.overlay.internal", "9.9.1.10.in-addr.arpa" })
            _server.Ask(name, RrType.A);
        Assert.Equal(0, _upstream.Queries);
    }

    [Fact]
    public void ForwardsOverTcpToo() =>
        Assert.Equal(["192.0.2.80"], _server.ExchangeTcp(TestQuery.Build("a.example", RrType.A))[0].Data);

    [Fact]
    public void ATruncatedAnswerIsFetchedOverTcp()
    {
        _upstream.Script = query => [FakeUpstream.Message(query, 0, [], flags1: 2)];
        _upstream.TcpScript = query => FakeUpstream.Answer(query, [.. Enumerable.Range(1, 100).Select(i => "192.0.2." + i)]);
        var udp = _server.Ask("a.example", RrType.A);
        Assert.True(udp.Tc);
        Assert.InRange(udp.Answers.Count, 20, 31);
        var tcp = _server.ExchangeTcp(TestQuery.Build("a.example", RrType.A))[0];
        Assert.Equal(100, tcp.Answers.Count);
        Assert.Equal(1, _upstream.TcpQueries);
    }

    [Fact]
    public void WaitingClientsShareOneQuestion()
    {
        using var gate = new ManualResetEventSlim();
        _upstream.Script = query =>
        {
            gate.Wait();
            return [FakeUpstream.Answer(query, "192.0.2.80")];
        };
        using var client = Connect();
        for (var i = 0; i < 50; i++)
            client.Send(TestQuery.Build("a.example", RrType.A, new QueryOptions { Id = (ushort)i }));
        Assert.True(SpinWait.SpinUntil(() => _server.Server.GetMetrics().ForwardInFlight == 50, DnsTestServer.Timeout));
        gate.Set();
        var buffer = new byte[512];
        var ids = Enumerable.Range(0, 50).Select(_ => Reply.Parse(buffer[..client.Receive(buffer)]).Id).ToHashSet();
        Assert.Equal(50, ids.Count);
        Assert.Equal(1, _upstream.Queries);
    }

    /// <summary>Many names at once are answered in turn; only far too many fail, and do so at once.</summary>
    [Fact]
    public void ABurstWaitsForItsTurn()
    {
        using var gate = new ManualResetEventSlim();
        _upstream.Script = query =>
        {
            gate.Wait();
            return [FakeUpstream.Answer(query, "192.0.2.80")];
        };
        using var server = Server(Config(_upstream), Options with { ForwardsPerClient = 3 });
        using var client = new Socket(AddressFamily.InterNetwork, SocketType.Dgram,
            ProtocolType.Udp)
        { ReceiveTimeout = DnsTestServer.Timeout };
        client.Connect(IPAddress.Loopback, server.Port);
        for (var i = 0; i < 13; i++)
            client.Send(TestQuery.Build($"n{i}.example", RrType.A));
        var buffer = new byte[512];
        Assert.Equal((int)Rcode.ServFail, Reply.Parse(buffer[..client.Receive(buffer)]).Rcode);
        Assert.Equal(1, server.Server.GetMetrics().ForwardRefused);
        Assert.Equal(["10.1.0.2"], server.Ask("web", RrType.A).Data);
        gate.Set();
        for (var i = 0; i < 12; i++)
            Assert.Equal(["192.0.2.80"], Reply.Parse(buffer[..client.Receive(buffer)]).Data);
    }

    /// <summary>Libraries ask again every second: a slow name must not use up the client's room for others.</summary>
    [Fact]
    public void AQuestionAskedAgainTakesNoRoomFromOthers()
    {
        _upstream.Script = query => FakeUpstream.Name(query).StartsWith("slow", StringComparison.OrdinalIgnoreCase)
            ? []
            : [FakeUpstream.Answer(query, "192.0.2.80")];
        using var server = Server(Config(_upstream), Options with { ForwardsPerClient = 2 });
        using var client = new UdpClient("127.0.0.1", server.Port);
        for (var i = 0; i < 6; i++)
            client.Send(TestQuery.Build("slow.example", RrType.A, new QueryOptions { Id = (ushort)i }));
        Assert.True(SpinWait.SpinUntil(() => server.Server.GetMetrics().ForwardInFlight == 6, DnsTestServer.Timeout));
        Assert.Equal(["192.0.2.80"], server.Ask("a.example", RrType.A).Data);
        Assert.Equal(0, server.Server.GetMetrics().ForwardRefused);
    }

    [Theory]
    [InlineData(2, 2)]
    [InlineData(5, 2)]
    [InlineData(3, 1)]
    public void AnErrorLeadsToTheNextUpstreamButAbsenceIsFinal(int rcode, int asked)
    {
        using var second = new FakeUpstream();
        _upstream.Script = query => [FakeUpstream.Message(query, rcode, [])];
        using var server = Server(Config(_upstream, second), Options);
        var reply = server.Ask("a.example", RrType.A);
        Assert.Equal(asked - 1, second.Queries);
        Assert.Equal(asked == 2 ? 0 : rcode, reply.Rcode);
    }

    /// <summary>As when a machine joins a VPN: who waits for a server that is gone is served by the one that came.</summary>
    [Fact]
    public async Task AQuestionUnderWayIsPutToTheNewUpstreams()
    {
        using var second = new FakeUpstream { Script = query => [FakeUpstream.Answer(query, "192.0.2.2")] };
        _upstream.Script = _ => [];
        var asking = Task.Run(() => _server.Ask("a.example", RrType.A).Data.ToList());
        Assert.True(SpinWait.SpinUntil(() => _upstream.Queries == 1, DnsTestServer.Timeout));
        _server.Server.Apply(Config(second));
        Assert.Equal(["192.0.2.2"], await asking);
        Assert.Equal(["192.0.2.2"], _server.Ask("a.example", RrType.A).Data);
        Assert.Equal(1, second.Queries);
    }

    [Fact]
    public void DeadUpstreamsMeanServfailAndOwnedNamesGoOn()
    {
        _upstream.Script = Silence;
        _upstream.TcpScript = _ => null;
        Assert.Equal((int)Rcode.ServFail, _server.Ask("a.example", RrType.A).Rcode);
        Assert.Equal(["10.1.0.2"], _server.Ask("web", RrType.A).Data);
    }

    [Fact]
    public void TheLongestDomainDecides()
    {
        using var corp = new FakeUpstream { Script = query => [FakeUpstream.Answer(query, "192.0.2.1")] };
        using var lab = new FakeUpstream { Script = query => [FakeUpstream.Answer(query, "192.0.2.2")] };
        var config = Config(_upstream);
        _server.Server.Apply(config with
        {
            Forward = config.Forward with
            {
                Domains = [new("corp.example", [corp.Endpoint]), new("lab.corp.example", [lab.Endpoint]),
                    new("dc2.overlay.internal", [lab.Endpoint])],
            },
        });
        Assert.Equal(["192.0.2.80"], _server.Ask("xcorp.example", RrType.A).Data);
        Assert.Equal(["192.0.2.1"], _server.Ask("a.corp.example", RrType.A).Data);
        Assert.Equal(["192.0.2.2"], _server.Ask("a.LAB.corp.example", RrType.A).Data);
        Assert.Equal(["192.0.2.2"], _server.Ask("web.front.dc2.overlay.internal", RrType.A).Data);
        Assert.Equal(["10.1.0.2"], _server.Ask("web.front.dc1.overlay.internal", RrType.A).Data);
    }

    [Fact]
    public void DnssecBitsPassThrough()
    {
        _upstream.Script = query =>
        [
            FakeUpstream.Message(query, 0,
                [(FakeUpstream.Name(query), RrType.A, 60, [192, 0, 2, 1]), (FakeUpstream.Name(query), RrType.RRSIG, 60, new byte[30])])
                .Select((b, i) => i == 3 ? (byte)(b | 0x20) : b).ToArray(),
        ];
        var signed = _server.Ask("a.example", RrType.A, q => { q.Edns = true; q.DnssecOk = true; q.Flags2 = 0x10; });
        Assert.Equal([RrType.A, RrType.RRSIG], signed.Answers.Select(a => a.Type));
        Assert.Equal(0x30, signed.Flags2 & 0x30);
        var plain = _server.Ask("a.example", RrType.A);
        Assert.Equal([RrType.A], plain.Answers.Select(a => a.Type));
        Assert.Equal(0, plain.Flags2 & 0x30);
        Assert.Equal(0x10, _upstream.Seen[0][3] & 0x10);
        Assert.Equal(0x80, _upstream.Seen[0][^4]);
        Assert.Equal(0, _upstream.Seen[1][3] & 0x10);
    }

    [Fact]
    public void BeforeTheFirstSyncAbsenceUpstreamProvesNothing()
    {
        using var server = Server(Config(_upstream) with { Synced = false, Networks = [] }, Options);
        _upstream.Script = query => [FakeUpstream.Message(query, 3, [])];
        Assert.Equal((int)Rcode.ServFail, server.Ask("web.front", RrType.A).Rcode);
        Assert.Equal((int)Rcode.ServFail, server.Ask("web.front", RrType.A).Rcode); // nor from the cache
        _upstream.Script = query => [FakeUpstream.Answer(query, "192.0.2.80")];
        Assert.Equal(["192.0.2.80"], server.Ask("www.example", RrType.A).Data);
    }

    [Fact]
    public void InternalNetworksReachNothingOutside()
    {
        _server.Server.Apply(Config(_upstream) with { Networks = [SampleConfig.Front with { Internal = true }] });
        Assert.Equal((int)Rcode.NxDomain, _server.Ask("www.example.com", RrType.A).Rcode);
        Assert.Equal((int)Rcode.NxDomain, _server.Ask("com", RrType.DS).Rcode);
        Assert.Equal((int)Rcode.NoError, _server.Ask(".", RrType.NS).Rcode);
        Assert.Equal(0, _upstream.Queries);
    }

    [Fact]
    public void KeysOfTopLevelDomainsAndNamesWithServersOfTheirOwnAreAskedForOutside()
    {
        using var printer = new FakeUpstream { Script = query => [FakeUpstream.Answer(query, "192.0.2.9")] };
        var config = Config(_upstream);
        _server.Server.Apply(config with { Forward = config.Forward with { Domains = [new("printer", [printer.Endpoint])] } });
        Assert.Equal(["192.0.2.9"], _server.Ask("printer", RrType.A).Data);
        Assert.Equal((int)Rcode.NxDomain, _server.Ask("scanner", RrType.A).Rcode);
        Assert.Equal(0, _upstream.Queries);
        _server.Ask("com", RrType.DS);
        _server.Ask("com", RrType.DNSKEY);
        Assert.True(_upstream.Queries >= 2);
        Assert.Equal(["10.1.0.2"], _server.Ask("web", RrType.A).Data);
    }

    [Fact]
    public void ADottedNameOfAContainerIsItsNetworksOnly()
    {
        var config = Config(_upstream) with
        {
            Networks =
                [SampleConfig.Front with {
                    Endpoints =
                        [SampleConfig.Endpoint("l1", "db-example-com", "10.1.0.50") with { Aliases = ["db.example.com", "my_db"] }] }]
        };
        _server.Server.Apply(config);
        Assert.Equal(["10.1.0.50"], _server.Ask("db.example.com", RrType.A).Data);
        Assert.Equal(["10.1.0.50"], _server.Ask("my_db", RrType.A).Data);
        using var node = new DnsTestServer(config, networkId: null, options: Options, time: _time);
        Assert.Equal(["192.0.2.80"], node.Ask("db.example.com", RrType.A).Data);
        Assert.Equal(["10.1.0.11"], node.Ask("web-1.web", RrType.A).Data);
    }

    [Fact]
    public void AnAliasHidesOnlyTheAddressesOfItsDomain()
    {
        var proxy = SampleConfig.Endpoint("l1", "proxy", "10.1.0.50") with { Aliases = ["example.com", "only.test", "web-1.web"] };
        _server.Server.Apply(Config(_upstream) with { Networks = [SampleConfig.Front with { Endpoints = [proxy] }] });
        _upstream.Script = query => FakeUpstream.Name(query).ToLowerInvariant() switch
        {
            "example.com." => [FakeUpstream.Message(query, 0, [(FakeUpstream.Name(query), RrType.TXT, 60, [3, .. "spf"u8])])],
            "web." => [FakeUpstream.Message(query, 0, [(FakeUpstream.Name(query), RrType.DS, 60, [1, 2])])],
            _ => [FakeUpstream.Message(query, 3, [], [("test.", RrType.SOA, 60, FakeUpstream.Soa("test", 60))])],
        };

        Assert.Equal(["10.1.0.50"], _server.Ask("example.com", RrType.A).Data);
        Assert.Empty(_server.Ask("example.com", RrType.AAAA).Answers);
        Assert.Equal(0, _upstream.Queries);
        Assert.Equal(["spf"], _server.Ask("example.com", RrType.TXT).Data);
        Assert.Equal(["0102"], _server.Ask("web", RrType.DS).Data);
        // From the upstream and from the cache: a name that has an address must not get NXDOMAIN.
        Assert.All([0, 0], code => Assert.Equal(code, _server.Ask("only.test", RrType.MX).Rcode));
        Assert.StartsWith("id=l1", Assert.Single(_server.Ask("only.test", RrType.TXT).Data), StringComparison.Ordinal);
        Assert.Equal(["10.1.0.11"], _server.Ask("web-1.web", RrType.A).Data);
    }

    [Theory]
    [InlineData("tasks.late")]
    [InlineData("late.front")]
    public async Task AWaitingQueryIsAnsweredWhenItsNameBecomesOurs(string name)
    {
        _upstream.Script = _ => [];
        var asking = Task.Run(() => _server.Ask(name, RrType.A).Data.ToList());
        Assert.True(SpinWait.SpinUntil(() => _upstream.Queries == 1, DnsTestServer.Timeout));
        _server.Server.Apply(_server.Server.Config with
        {
            Networks = [SampleConfig.Front with { Services = [SampleConfig.Db with { Name = "late", AllAddresses = true }] }],
        });
        Assert.Equal(3, (await asking).Count);
    }

    [Fact]
    public void OnlyNslookupGetsAClusterNameUnderASearchDomain()
    {
        var (isRunning, checks) = (false, 0);
        using var server = Server(Config(_upstream),
            Options with { IsNslookupRunning = (_, name) => ++checks > 0 && isRunning && name == "web" });
        Assert.Equal(["192.0.2.80"], server.Ask("web.corp.example", RrType.A).Data);
        Assert.Equal((int)Rcode.NxDomain, server.Ask("web.back.overlay.internal", RrType.A).Rcode);

        isRunning = true;
        for (var i = 0; i < 30; i++)
            Assert.Equal(["10.1.0.2"], server.Ask(i % 2 == 0 ? "web.corp.example" : "web.back.overlay.internal", RrType.A).Data);
        Assert.Equal(["192.0.2.80"], server.Ask("web.corp.example", RrType.A, query => query.Edns = true).Data);

        checks = 0;
        for (var i = 0; i < 50; i++)
            Assert.Equal(["192.0.2.80"], server.Ask(i % 2 == 0 ? "db.example" : "unknown.example", RrType.A).Data);
        Assert.Equal(16, checks);
        _time.Advance(TimeSpan.FromSeconds(1));
        server.Ask("db.example", RrType.A);
        Assert.Equal(17, checks);
    }

    [Fact]
    public void AnUpstreamThatForwardsToUsIsFoundOut()
    {
        var config = SampleConfig.Config with
        {
            Forward = new DnsForwardConfig { Upstreams = [new IPEndPoint(IPAddress.Loopback, _server.Port)] }
        };
        _server.Server.Apply(config);
        Assert.True(SpinWait.SpinUntil(() => _server.Server.GetMetrics().Upstreams.Single().State == "loop", DnsTestServer.Timeout));
        Assert.Equal((int)Rcode.ServFail, _server.Ask("a.example", RrType.A).Rcode);
    }

    [Fact]
    public async Task ExplainTellsTableCacheAndUpstream()
    {
        Task<DnsExplanation> Explain(string name, bool forward) =>
            _server.Server.ExplainAsync(name, "A", IPAddress.Loopback, "n1", forward);
        var owned = await Explain("web.front", true);
        Assert.Equal(("table", "front", "web", Rcode.NoError, 7L), (owned.Origin, owned.Network, owned.Entry, owned.Rcode, owned.Revision));
        Assert.Equal("10.1.0.2", Assert.Single(owned.Answers).Data);
        Assert.Equal(["front", "node"], owned.Networks);
        Assert.Equal(Rcode.NxDomain, (await Explain("absent", true)).Rcode);
        Assert.Equal("forward", (await Explain("a.example", false)).Origin);
        var forwarded = await Explain("a.example", true);
        Assert.Equal(("upstream", _upstream.Endpoint.ToString()), (forwarded.Origin, forwarded.Upstream));
        Assert.Equal("cache", (await Explain("a.example", true)).Origin);
        Assert.Single(_server.Server.DumpCache());
        await Assert.ThrowsAsync<FormatException>(() => _server.Server.ExplainAsync("web", "NONSENSE", IPAddress.Loopback, "n1", false));
        await Assert.ThrowsAsync<KeyNotFoundException>(() => _server.Server.ExplainAsync("web", "A", IPAddress.Loopback, "nope", false));
    }

    private Socket Connect()
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp) { ReceiveTimeout = DnsTestServer.Timeout };
        socket.Connect(IPAddress.Loopback, _server.Port);
        return socket;
    }
}
