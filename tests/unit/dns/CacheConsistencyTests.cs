using OverlayNet.Dns;

namespace OverlayNet.UnitTests.Dns;

/// <summary>The cache gives what the upstream would have given last.</summary>
public sealed class CacheConsistencyTests : IDisposable
{
    private readonly ManualTime _time = new();
    private readonly FakeUpstream _upstream = new();
    private readonly DnsTestServer _server;

    public CacheConsistencyTests() => _server = new DnsTestServer(
        SampleConfig.Config with { Forward = new DnsForwardConfig { Upstreams = [_upstream.Endpoint] } }, time: _time);

    public void Dispose()
    {
        _server.Dispose();
        _upstream.Dispose();
    }

    [Theory]
    [InlineData(RrType.A, 4)]
    [InlineData(RrType.AAAA, 16)]
    public void Addresses_behind_an_alias_take_turns_over_UDP_and_TCP(RrType type, int size)
    {
        _upstream.Script = query => [FakeUpstream.Message(query, 0,
        [
            (FakeUpstream.Name(query), RrType.CNAME, 60, TestQuery.Wire("cdn.test")),
            .. Enumerable.Range(1, 3).Select(i => ("cdn.test.", type, 60u, Enumerable.Repeat((byte)i, size).ToArray())),
        ])];
        string Order(Reply reply) => string.Concat(reply.Answers.Skip(1).Select(record => record.Raw[0]));
        Assert.Equal("123", Order(_server.Ask("a.example", type)));

        // musl sends each query to all of its up to three servers, and uses the first answer.
        foreach (var servers in (int[])[1, 2, 3])
        {
            Assert.Equal(["123", "231", "312"], Enumerable.Range(0, 60 * servers).Select(_ => Order(_server.Ask("a.example", type)))
                .ToList().Where((_, i) => i % servers == 0).Distinct().Order());
        }

        Assert.Equal(["123", "231", "312"],
            Enumerable.Range(0, 60).Select(_ => Order(_server.ExchangeTcp(TestQuery.Build("a.example", type))[0])).Distinct().Order());
        Assert.Equal(1, _upstream.Queries);
    }

    [Theory]
    [InlineData("TTL 0")]
    [InlineData("NXDOMAIN without SOA")]
    [InlineData("empty without SOA")]
    public void An_answer_that_cannot_be_cached_ends_the_one_before(string kind)
    {
        _server.Ask("a.example", RrType.A);
        _time.Advance(TimeSpan.FromSeconds(61));
        _upstream.Script = query =>
            [kind == "TTL 0" ? FakeUpstream.Answer(query, 0, "192.0.2.90") : FakeUpstream.Message(query, kind[0] == 'N' ? 3 : 0, [])];
        _server.Ask("a.example", RrType.A);

        _upstream.Script = query => [FakeUpstream.Message(query, 2, [])];
        Assert.Equal((int)Rcode.ServFail, _server.Ask("a.example", RrType.A).Rcode);
    }

    [Theory]
    [InlineData("other flags")]
    [InlineData("another type")]
    [InlineData("another alias")]
    public void A_newer_answer_to_another_query_ends_the_records_that_it_replaces(string query)
    {
        Serve("192.0.2.1");
        _server.Ask("www.example", RrType.A);
        AskOther();
        Assert.Equal("192.0.2.1", _server.Ask("www.example", RrType.A).Data.Last());
        Assert.Contains(_server.Server.DumpCache(), entry => entry is { Name: "www.example.", Type: "A", Hits: 1 });

        _server.Server.FlushCache();
        _server.Ask("www.example", RrType.A);
        Serve(query == "another type" ? null : "192.0.2.2");
        AskOther();

        Assert.DoesNotContain("192.0.2.1", _server.Ask("www.example", RrType.A).Data);

        void AskOther() => _server.Ask(query == "another alias" ? "shop.example" : "www.example",
            query == "another type" ? RrType.TXT : RrType.A, options => options.Flags2 = (byte)(query == "other flags" ? 0x20 : 0));
    }

    [Fact]
    public void Flushing_a_domain_removes_the_answers_for_aliases_that_lead_into_it()
    {
        _upstream.Script = query => [FakeUpstream.Message(query, 0,
        [
            (FakeUpstream.Name(query), RrType.CNAME, 60, TestQuery.Wire("Edge.CDN.test")), ("edge.cdn.test.", RrType.A, 60, [192, 0, 2, 1]),
        ])];
        _server.Ask("www.example", RrType.A);

        Assert.Equal((0, 1), (_server.Server.FlushCache("other.test"), _server.Server.FlushCache("cdn.test")));
    }

    [Fact]
    public void Names_in_record_data_keep_their_case()
    {
        const string name = "_mongodb._tcp.databases.example.com";
        // The first target ends in a pointer into the question, which we send in random case.
        _upstream.Script = query => [FakeUpstream.Message(query, 0,
        [
            (FakeUpstream.Name(query), RrType.SRV, 60, [0, 0, 0, 0, 0, 1, 1, (byte)'a', 0xC0, 12 + 14]),
            (FakeUpstream.Name(query), RrType.SRV, 60, [0, 0, 0, 0, 0, 1, .. TestQuery.Wire("DC1.Example.COM")]),
        ])];
        Assert.Equal(["0 0 1 a.databases.example.com.", "0 0 1 DC1.Example.COM."], _server.Ask(name, RrType.SRV).Data);

        _upstream.Script = query => [FakeUpstream.Message(query, 0,
        [
            (FakeUpstream.Name(query), RrType.CNAME, 60, TestQuery.Wire("Edge.Example.COM")),
            ("edge.example.com.", RrType.CNAME, 60, TestQuery.Wire("cdn.example.com")),
            ("cdn.example.com.", RrType.A, 60, [192, 0, 2, 1]),
        ])];
        Assert.All(["www.example.com", "WWW.eXAMPLE.cOM"],
            asked => Assert.Equal(["Edge.Example.COM.", "cdn.example.com.", "192.0.2.1"], _server.Ask(asked, RrType.A).Data));
    }

    [Fact]
    public void An_alias_that_is_made_from_the_query_loses_our_random_case()
    {
        _upstream.Script = query => FakeUpstream.Name(query).Split('.')[0] is var label
            ? [FakeUpstream.Message(query, 0,
            [
                ("old.example.", RrType.DNAME, 60, TestQuery.Wire("new.example")),
                (FakeUpstream.Name(query), RrType.CNAME, 60, TestQuery.Wire($"{label}.new.example")),
                ($"{label}.new.example.", RrType.A, 60, [192, 0, 2, 1]),
            ])]
            : [];

        Assert.Contains("averylongfirstlabel.new.example.", _server.Ask("averylongfirstlabel.old.example", RrType.A).Data);
    }

    [Fact]
    public void An_alias_after_the_one_from_a_DNAME_keeps_its_case()
    {
        _upstream.Script = query => [FakeUpstream.Message(query, 0,
        [
            ("old.example.", RrType.DNAME, 60, TestQuery.Wire("new.example")),
            (FakeUpstream.Name(query), RrType.CNAME, 60, TestQuery.Wire("www.new.example")),
            ("www.new.example.", RrType.CNAME, 60, TestQuery.Wire("WebFarm.test")),
            ("WebFarm.test.", RrType.A, 60, [192, 0, 2, 1]),
        ])];

        Assert.Contains("WebFarm.test.", _server.Ask("www.old.example", RrType.A).Data);
    }

    /// <param name="address">Of the name that all others are aliases of; null: it does not exist.</param>
    private void Serve(string? address) => _upstream.Script = query =>
    [
        FakeUpstream.Message(query, address is null ? 3 : 0,
        [
            (FakeUpstream.Name(query), RrType.CNAME, 60, TestQuery.Wire("cdn.test")),
            .. new[] { address }.OfType<string>()
                .Select(text => ("cdn.test.", RrType.A, 60u, System.Net.IPAddress.Parse(text).GetAddressBytes())),
        ], [("test.", RrType.SOA, 60, FakeUpstream.Soa("test", 60))]),
    ];
}
