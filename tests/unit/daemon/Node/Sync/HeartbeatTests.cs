using System.Net;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.UnitTests.Daemon.Sync;

public sealed class HeartbeatTests
{
    [Fact]
    public async Task A_beat_that_fails_is_followed_by_the_next_and_it_may_be_woken_after_its_end()
    {
        var (manager, composed, beats) = (new FakeManager(), 0, 0);
        manager.Answer = _ =>
        {
            Interlocked.Increment(ref beats);
            return HttpStatusCode.OK;
        };
        var heartbeat = new Heartbeat(manager.Client(), TimeSpan.FromMilliseconds(5), () => ++composed % 2 == 1

            ? throw new InvalidOperationException("the node's address is gone")
            : new HeartbeatRequest { NodeId = "n" }, TimeProvider.System, NullLogger<Heartbeat>.Instance);

        heartbeat.Start();
        await Eventually.True(() => Volatile.Read(ref beats) >= 3);

        heartbeat.Dispose();
        heartbeat.Wake();
    }
}
