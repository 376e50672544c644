using System.Net;
using ARSoft.Tools.Net;
using ARSoft.Tools.Net.Dns;
using DnsClient;
using DnsClient.Protocol;
using OverlayNet.Dns;
using RecordType = ARSoft.Tools.Net.Dns.RecordType;

namespace OverlayNet.UnitTests.Dns;

/// <summary>What clients that share no code with the server ask, and make of its answers: DnsClient as a program uses it, ARSoft.Tools.Net
/// as a codec.</summary>
public sealed class OtherLibrariesTests : IDisposable
{
    private readonly DnsTestServer _server = new(SampleConfig.Config);

    public void Dispose() => _server.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task AProgramFindsAServiceItsInstancesAndTheirNames(bool overTcp)
    {
        var client = new LookupClient(new LookupClientOptions(new IPEndPoint(_server.Address, _server.Port))
        {
            UseCache = false,
            UseTcpOnly = overTcp,
            Timeout = TimeSpan.FromMilliseconds(DnsTestServer.Timeout),
        });
        Assert.Equal(IPAddress.Parse("10.1.0.2"),
            Assert.Single((await client.QueryAsync("web.front.overlay.internal", QueryType.A)).Answers.ARecords()).Address);
        Assert.Equal(IPAddress.Parse("fd01::2"),
            Assert.Single((await client.QueryAsync("web.front.overlay.internal", QueryType.AAAA)).Answers.AaaaRecords()).Address);

        var instances = await client.QueryAsync("_http._tcp.web.front.overlay.internal", QueryType.SRV);
        Assert.Equal([("web-1.web.front.dc1.overlay.internal.", 8080, 2048), ("web-2.web.front.dc1.overlay.internal.", 8080, 512)],
            instances.Answers.SrvRecords().Select(server => (server.Target.Value, (int)server.Port, (int)server.Weight)));
        Assert.Equal(["10.1.0.11", "10.1.0.12"], instances.Additionals.ARecords().Select(record => record.Address.ToString()));

        Assert.Equal("web.front.dc1.overlay.internal.",
            Assert.Single((await client.QueryReverseAsync(IPAddress.Parse("10.1.0.2"))).Answers.PtrRecords()).PtrDomainName.Value);
        Assert.Equal(["id=e1", "state=healthy", "weight=8", "node=node-a"],
            Assert.Single((await client.QueryAsync("web-1.web.front.overlay.internal", QueryType.TXT)).Answers.TxtRecords()).Text);

        var none = await client.QueryAsync("nobody.front.overlay.internal", QueryType.A);
        Assert.Equal(DnsHeaderResponseCode.NotExistentDomain, none.Header.ResponseCode);
        Assert.Single(none.Authorities.OfType<DnsClient.Protocol.SoaRecord>());
    }

    [Theory]
    [InlineData("web.front.overlay.internal", RrType.A, "10.1.0.2")]
    [InlineData("tasks.db.front.overlay.internal", RrType.A, "10.1.0.21 10.1.0.22 10.1.0.23")]
    [InlineData("web.front.overlay.internal", RrType.AAAA, "fd01::2")]
    [InlineData("_http._tcp.web.front.overlay.internal", RrType.SRV,
        "web-1.web.front.dc1.overlay.internal.:8080 web-2.web.front.dc1.overlay.internal.:8080")]
    [InlineData("2.0.1.10.in-addr.arpa", RrType.PTR, "web.front.dc1.overlay.internal.")]
    public void AnotherCodecReadsTheSame(string name, RrType type, string expected)
    {
        var message = DnsMessage.Parse(new ArraySegment<byte>(_server.Ask(name, type, query => query.Edns = true).Raw));
        Assert.True(message.IsAuthoritiveAnswer);
        Assert.True(message.IsEDnsEnabled);
        var question = Assert.Single(message.Questions);
        Assert.Equal((DomainName.Parse(name), (RecordType)type), (question.Name, question.RecordType));
        Assert.Equal(expected.Split(' '), message.AnswerRecords.Select(Data).Order(StringComparer.Ordinal));
    }

    private static string Data(DnsRecordBase record) => record switch
    {
        AddressRecordBase address => address.Address.ToString(),
        ARSoft.Tools.Net.Dns.SrvRecord server => $"{server.Target}:{server.Port}",
        ARSoft.Tools.Net.Dns.PtrRecord pointer => pointer.PointerDomainName.ToString(),
        _ => record.ToString(),
    };
}
