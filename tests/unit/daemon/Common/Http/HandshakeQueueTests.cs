using System.Threading.Channels;
using Microsoft.AspNetCore.Connections;
using OverlayNet.Daemon.Http;

namespace OverlayNet.UnitTests.Daemon.Http;

public sealed class HandshakeQueueTests
{
    [Fact]
    public async Task The_newest_gets_the_next_place_and_stalled_clients_do_not_keep_theirs()
    {
        using var timeout = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        var time = new ManualTime();
        var (queue, begun, end) = (new HandshakeQueue(time), Channel.CreateUnbounded<ConnectionContext>(), new TaskCompletionSource());
        var clients = Enumerable.Range(0, HandshakeQueue.AtOnce + 2).Select(_ => new DefaultConnectionContext()).ToList();

        var running = clients.ConvertAll(client => queue.EnterAsync(client, connection =>
        {
            begun.Writer.TryWrite(connection);
            return end.Task;
        }));
        foreach (var client in clients[..HandshakeQueue.AtOnce])
            Assert.Same(client, await begun.Reader.ReadAsync(timeout.Token));
        Assert.Equal(0, begun.Reader.Count);

        queue.Leave(clients[0]);
        Assert.Same(clients[^1], await begun.Reader.ReadAsync(timeout.Token));

        time.Advance(TimeSpan.FromSeconds(1));
        Assert.Same(clients[^2], await begun.Reader.ReadAsync(timeout.Token));
        end.SetResult();
        await Task.WhenAll(running);
    }
}
