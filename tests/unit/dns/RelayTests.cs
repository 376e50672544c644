using System.Net.Sockets;
using OverlayNet.Dns;
using OverlayNet.Dns.Server;

namespace OverlayNet.UnitTests.Dns;

/// <summary>Queries that go to a container's own name servers. The clock moves only when a test moves it.</summary>
public sealed class RelayTests : IDisposable
{
    private readonly ManualTime _time = new();
    private readonly FakeUpstream _first = new(), _second = new() { Script = query => [FakeUpstream.Answer(query, "192.0.2.2")] };

    public void Dispose()
    {
        _first.Dispose();
        _second.Dispose();
    }

    [Theory]
    [InlineData(Rcode.ServFail, false, Rcode.NoError)]
    [InlineData(Rcode.Refused, false, Rcode.NoError)]
    [InlineData(Rcode.Refused, true, Rcode.NoError)]
    [InlineData(Rcode.NxDomain, false, Rcode.NxDomain)]
    [InlineData(Rcode.NxDomain, true, Rcode.NxDomain)]
    public async Task The_next_server_is_asked_after_an_error(Rcode first, bool tcp, Rcode wanted)
    {
        _first.Script = query => [FakeUpstream.Message(query, (int)first, [])];
        _first.TcpScript = query => FakeUpstream.Message(query, (int)first, []);

        var (answer, _) = await Ask(tcp, ClientUpstreams.Own, _first, _second);

        Assert.Equal((int)wanted, answer![3] & 15);
    }

    [Theory]
    [InlineData(2900, 1)]
    [InlineData(3000, 2)]
    public async Task The_first_server_has_three_seconds(int milliseconds, byte winner)
    {
        _first.Script = _ => [];
        var asking = Ask(tcp: false, ClientUpstreams.Own, _first, _second);
        Assert.True(SpinWait.SpinUntil(() => _first.Queries == 1, TimeSpan.FromMinutes(1)));

        _time.Advance(TimeSpan.FromMilliseconds(milliseconds));
        if (winner == 1)
            _first.AnswerLate(_first.Seen[0], FakeUpstream.Answer(_first.Seen[0], "192.0.2.1"));

        Assert.Equal(winner, (await asking).Answer![^1]);
    }

    [Theory]
    [InlineData(ClientUpstreams.Host, false)]
    [InlineData(ClientUpstreams.Own, true)]
    public async Task An_error_of_podmans_server_counts_only_if_the_container_chose_the_upstreams(ClientUpstreams upstreams, bool counts)
    {
        _first.Script = query => [FakeUpstream.Message(query, (int)Rcode.Refused, [])];

        var (answer, failed) = await Ask(tcp: false, upstreams, _first);

        Assert.Equal((counts, false), (answer is not null, failed));
    }

    private Task<(byte[]? Answer, bool Failed)> Ask(bool tcp, ClientUpstreams upstreams, params FakeUpstream[] servers)
    {
        var query = new RelayedQuery(TestQuery.Build("db.example", RrType.A), tcp);
        return new QueryRelay(new DnsServerOptions(), _time)
            .AskAsync(Open(tcp ? SocketType.Stream : SocketType.Dgram), query, type => Task.FromResult<ClientResolver?>(Open(type)))
            .WaitAsync(TimeSpan.FromMinutes(1));

        ClientResolver Open(SocketType type) => new(new Socket(AddressFamily.InterNetwork, type, ProtocolType.Unspecified),
            [.. servers.Select(server => server.Endpoint)], upstreams, HasOtherNetworks: true)
        {
            StopsAtFirstError = true,
        };
    }
}
