using System.Net;
using System.Net.Sockets;
using OverlayNet.Dns;

namespace OverlayNet.UnitTests.Dns;

/// <summary>Lists of backends, as each kind of client gets them.</summary>
public sealed class ProxyAnswerTests : IDisposable
{
    private readonly ManualTime _time = new();
    private readonly DnsTestServer _server;

    public ProxyAnswerTests() => _server = new DnsTestServer(SampleConfig.Config with
    {
        Networks = [SampleConfig.Front with
        {
            Services = [Service("few", 3), Service("web", 60), Service("huge", 600), Service("all", 60) with { AllAddresses = true }],
        }],
    }, time: _time);

    public void Dispose() => _server.Dispose();

    [Theory]
    [InlineData("web", RrType.A, 8192, 60, false)]
    [InlineData("web", RrType.AAAA, 8192, 60, false)]
    [InlineData("web", RrType.A, 1232, 60, false)]
    [InlineData("web", RrType.AAAA, 1232, 42, true)]
    [InlineData("_http._tcp.web", RrType.SRV, 8192, 60, false)]
    [InlineData("_http._tcp.web", RrType.SRV, 512, 8, true)]
    // HAProxy discards a truncated answer with addresses.
    [InlineData("web", RrType.A, 512, 30, false)]
    [InlineData("tasks.web", RrType.A, 512, 29, false)]
    [InlineData("web", RrType.A, 900, 54, false)]
    [InlineData("huge", RrType.A, 8192, 509, false)]
    [InlineData("huge", RrType.A, 65535, 509, true)]
    public void An_answer_has_the_records_that_fit_and_always_the_same(string name, RrType type, int size, int records, bool truncated)
    {
        var replies = Enumerable.Range(0, 20).Select(_ => _server.Ask(name, type, query => (query.Edns, query.UdpSize) = (true, size)))
            .ToList();

        Assert.All(replies, reply => Assert.Equal((records, truncated), (reply.Answers.Count, reply.Tc)));
        Assert.All(replies, reply => Assert.InRange(reply.Raw.Length, 0, size));
        Assert.Equal(records, replies.SelectMany(reply => reply.Data).Distinct().Count());
    }

    [Fact]
    public void Glibc_gets_one_address_also_with_EDNS() =>
        Assert.Single(_server.Ask("web", RrType.A, query => (query.Edns, query.UdpSize) = (true, 1200)).Answers);

    [Fact]
    public void With_the_option_a_plain_query_gets_the_list_and_is_sent_to_TCP_for_the_rest()
    {
        var reply = _server.Ask("all", RrType.A);

        Assert.Equal((30, true), (reply.Answers.Count, reply.Tc));
        Assert.Equal(60, _server.ExchangeTcp(TestQuery.Build("all", RrType.A))[0].Answers.Count);
    }

    [Fact]
    public void A_client_that_keeps_its_socket_gets_the_list_from_its_second_lookup_on()
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        socket.ReceiveTimeout = DnsTestServer.Timeout;
        socket.Connect(IPAddress.Loopback, _server.Port);

        Assert.Equal([1, 1], [Count(RrType.A), Count(RrType.AAAA)]);
        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal([3, 3, 3], [Count(RrType.A), Count(RrType.AAAA), Count(RrType.A)]);
        Assert.Single(_server.Ask("few", RrType.A).Answers);

        int Count(RrType type)
        {
            var buffer = new byte[512];
            socket.Send(TestQuery.Build("few", type));
            return Reply.Parse(buffer[..socket.Receive(buffer)]).Answers.Count;
        }
    }

    [Theory]
    [InlineData(1232)]
    [InlineData(4096)]
    public void An_EDNS_client_that_keeps_its_socket_gets_a_part_that_it_will_not_discard(int size)
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        socket.ReceiveTimeout = (int)TimeSpan.FromMinutes(1).TotalMilliseconds;
        socket.Connect(IPAddress.Loopback, _server.Port);

        var replies = Enumerable.Range(0, 3).Select(_ =>
        {
            var buffer = new byte[size];
            _time.Advance(TimeSpan.FromSeconds(1));
            socket.Send(TestQuery.Build("huge", RrType.A, new QueryOptions { Edns = true, UdpSize = size }));
            return Reply.Parse(buffer[..socket.Receive(buffer)]);
        }).ToList();

        Assert.Equal([true, false, false], replies.Select(reply => reply.Tc));
        Assert.Equal(replies[0].Data.Order(), replies[2].Data.Order());
    }

    private static DnsService Service(string name, int backends) => new()
    {
        Name = name,
        Mode = DnsServiceMode.RoundRobin,
        Ports = [new("http", "tcp", 80)],
        Endpoints = [.. Enumerable.Range(1, backends).Select(i =>
            SampleConfig.Endpoint($"{name}{i:000}", $"{name}-{i}", $"10.1.{1 + i / 256}.{i % 256}",
                $"fd01::1:{i}") with { Weight = 1 + i % 3 })],
    };
}
