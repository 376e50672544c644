using System.Net;
using System.Net.Sockets;
using OverlayNet.Vip;

namespace OverlayNet.ClusterTests.Ebpf;

/// <summary>What programs in containers see of a VIP served at the socket layer.</summary>
public sealed class TranslationTests : IDisposable
{
    private readonly SocketWorld _world = new();

    [Theory]
    [InlineData("10.99.0.200", "10.99.0.201", "10.99.0.2")]
    [InlineData("fd99::200", "fd99::201", "fd99::2")]
    [InlineData("::ffff:10.99.0.200", "::ffff:10.99.0.201", "::ffff:10.99.0.2")]
    public void AReplyComesFromTheAddressByWhichTheSocketLastReachedTheBackend(string vip, string otherVip, string backend)
    {
        _world.Container(0, 1).Dispose();
        _world.Serve(0, 2);
        var service = SocketWorld.Service((2, 1));
        _world.Apply(_world.Network(0, service,
            service with { Id = "s2", Name = "other", Addresses = [IPAddress.Parse("10.99.0.201"), IPAddress.Parse("fd99::201")] }));
        IPEndPoint[] peers = [new(IPAddress.Parse(vip), 80), new(IPAddress.Parse(otherVip), 80),
            new(IPAddress.Parse(backend), SocketWorld.Port)];

        Assert.All((int[][])[[0, 1, 0, 2, 1, 2, 0], [0, 2, 0, 0, 1], [2, 1, 1, 2]], order =>
        {
            using var socket = _world.Client(0, 1, SocketType.Dgram, peers[0].AddressFamily);
            foreach (var peer in order.Select(index => peers[index]))
                Assert.Equal(peer, SocketWorld.AskFrom(socket, peer.Address, (ushort)peer.Port).From);
        });
    }

    [Fact]
    public void TheProbeFindsThePathUsable() => Assert.True(_world.Balancer.Availability.Usable, _world.Balancer.Availability.Reason);

    [Theory]
    [InlineData("10.99.0.200", "10.99.0.1")]
    [InlineData("fd99::200", "fd99::1")]
    [InlineData("::ffff:10.99.0.200", "10.99.0.1")]
    public void StreamsReachARealServerKeepTheirSourceAndShowTheVip(string vip, string client)
    {
        Start((2, 1));
        using var socket = _world.Connect(0, 1, SocketType.Stream, IPAddress.Parse(vip));
        Assert.Equal($"0.2 {client}", SocketWorld.Ask(socket));
        Assert.Equal(new IPEndPoint(IPAddress.Parse(vip), 80), socket.RemoteEndPoint);
    }

    [Theory]
    [InlineData("10.99.0.200", "10.99.0.1")]
    [InlineData("fd99::200", "fd99::1")]
    [InlineData("::ffff:10.99.0.200", "10.99.0.1")]
    public void ConnectedDatagramsReachARealServerAndShowTheVip(string vip, string client)
    {
        Start((2, 1));
        using var socket = _world.Connect(0, 1, SocketType.Dgram, IPAddress.Parse(vip));
        Assert.Equal($"0.2 {client}", SocketWorld.Ask(socket));
        Assert.Equal(new IPEndPoint(IPAddress.Parse(vip), 80), socket.RemoteEndPoint);
    }

    [Theory]
    [InlineData("10.99.0.200", "10.99.0.1")]
    [InlineData("fd99::200", "fd99::1")]
    [InlineData("::ffff:10.99.0.200", "10.99.0.1")]
    public void UnconnectedDatagramsAreAnsweredFromTheVipByOneRealServer(string vip, string client)
    {
        Start((2, 1), (3, 1));
        var address = IPAddress.Parse(vip);
        using var socket = _world.Client(0, 1, SocketType.Dgram, address.AddressFamily);
        var (first, from) = SocketWorld.AskFrom(socket, address);
        Assert.Equal(new IPEndPoint(address, 80), from);
        Assert.EndsWith(" " + client, first);
        for (var i = 0; i < 10; i++)
            Assert.Equal((first, from), SocketWorld.AskFrom(socket, address));
    }

    public void Dispose() => _world.Dispose();

    private void Start(params (int Number, int Weight)[] real)
    {
        _world.Container(0, 1).Dispose();
        foreach (var (number, _) in real)
            _world.Serve(0, number);
        _world.Apply(_world.Network(0, SocketWorld.Service(real)));
    }
}
