using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Kernel.WireGuard;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Agent;

public sealed class TunnelHandshakesTests : IAsyncLifetime
{
    private readonly ManualTime _time = new();
    private RegistryFixture _cluster = null!;
    private TunnelHandshakes _handshakes = null!;
    private long _handshakeAt;

    public async Task InitializeAsync()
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
        _handshakes = new TunnelHandshakes(() => [new WireGuardPeer(Key(2)) { HandshakeUnixSeconds = _handshakeAt }], _time);
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Fact]
    public async Task A_node_without_a_handshake_delays_one_container_until_it_has_answered_again()
    {
        var endpoint = await _cluster.EndpointAsync("near", "secret");
        for (var round = 0; round < 2; round++)
        {
            _handshakeAt = 0;
            var first = Start(endpoint);
            Assert.False(first.IsCompleted);
            while (!first.IsCompleted)
            {
                _time.Advance(TimeSpan.FromSeconds(1));
                await Task.Yield();
            }

            Assert.Equal(["n2"], await first);
            Assert.True(Start(endpoint).IsCompletedSuccessfully);
            _handshakeAt = 1;
            Assert.True(Start(endpoint).IsCompletedSuccessfully);
        }
    }

    [Fact]
    public async Task Unencrypted_networks_and_nodes_that_are_behind_are_not_waited_for()
    {
        Assert.True(Start(await _cluster.EndpointAsync("near", "plain")).IsCompletedSuccessfully);
        Assert.True(Start(await _cluster.EndpointAsync("near", "secret"), "n2").IsCompletedSuccessfully);
    }

    private static string Key(int number) => Convert.ToBase64String([.. Enumerable.Repeat((byte)number, 32)]);

    private Task<IReadOnlyList<string>> Start(Endpoint endpoint, params string[] behind) =>
        _handshakes.WaitAsync(_cluster.Registry.Current, endpoint, behind);
}
