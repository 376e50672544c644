using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Kernel.WireGuard;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Agent;

public sealed class TunnelReadinessTests : IAsyncLifetime
{
    private readonly ManualTime _time = new();
    private RegistryFixture _cluster = null!;
    private TunnelReadiness _tunnels = null!;
    private long _handshakeAt;
    private int _echoes, _lostEchoes = int.MaxValue;

    public async ValueTask InitializeAsync()
    {
        _cluster = await RegistryFixture.StartAsync(nodes: 0);
        foreach (var number in (int[])[1, 2, 3])
            await _cluster.Registry.Nodes.RegisterAsync(RegistryFixture.Node(number) with
            {
                Features = [NodeTunnel.Feature],
                Tunnel = new NodeTunnel { Active = new(1, Key(number), 7374) },
            });
        await _cluster.Registry.Networks.CreateAsync(new() { Name = "secret", Encrypted = true });
        await _cluster.NetworkAsync("plain");
        await _cluster.EndpointAsync("far", "secret", node: 2);
        await _cluster.EndpointAsync("far", "plain", node: 2);
        _tunnels = new TunnelReadiness(() => [new WireGuardPeer(Key(2)) { HandshakeUnixSeconds = _handshakeAt }], Echo, _time);
    }

    public async ValueTask DisposeAsync() => await _cluster.DisposeAsync();

    [Theory]
    [InlineData(0, 6)]
    [InlineData(1000, 17)]
    public async Task A_node_that_does_not_answer_delays_one_container_until_its_next_handshake(long handshakeAt, int seconds)
    {
        var endpoint = await _cluster.EndpointAsync("near", "secret");
        for (var round = 0; round < 2; round++)
        {
            (_handshakeAt, _lostEchoes) = (handshakeAt, int.MaxValue);
            Assert.Equal((seconds, "n2"), await WaitAsync(endpoint));
            Assert.Equal((0, ""), await WaitAsync(endpoint));

            (_handshakeAt, _lostEchoes) = (2000, 0);
            Assert.Equal((1, ""), await WaitAsync(endpoint));
        }
    }

    [Fact]
    public async Task A_handshake_that_is_recorded_but_carries_nothing_is_waited_out()
    {
        (_handshakeAt, _lostEchoes) = (1000, 15);

        Assert.Equal((16, ""), await WaitAsync(await _cluster.EndpointAsync("near", "secret")));
    }

    [Fact]
    public async Task Unencrypted_networks_and_nodes_that_are_behind_are_not_waited_for()
    {
        Assert.Equal((0, ""), await WaitAsync(await _cluster.EndpointAsync("near", "plain")));
        Assert.Equal((0, ""), await WaitAsync(await _cluster.EndpointAsync("near", "secret"), "n2"));
    }

    private static string Key(int number) => Convert.ToBase64String([.. Enumerable.Repeat((byte)number, 32)]);

    private Task<IReadOnlyCollection<IPAddress>> Echo(IReadOnlyList<IPAddress> addresses)
    {
        _time.Advance(TimeSpan.FromSeconds(1));
        return Task.FromResult<IReadOnlyCollection<IPAddress>>(++_echoes > _lostEchoes ? addresses : []);
    }

    /// <returns>The seconds that the start waits, and the nodes that did not answer.</returns>
    private async Task<(int, string)> WaitAsync(Endpoint endpoint, params string[] behind)
    {
        _echoes = 0;
        var silent = await _tunnels.WaitAsync(_cluster.Registry.Current, endpoint, behind);
        return (_echoes, string.Join(' ', silent));
    }
}
