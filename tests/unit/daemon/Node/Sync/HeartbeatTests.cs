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

    [Fact]
    public async Task A_granted_pause_delays_the_next_heartbeat_until_the_node_has_news()
    {
        var (manager, sent) = (new FakeManager { Body = """{"pauseMs":60000}""" }, 0);
        using var heartbeat = new Heartbeat(manager.Client(), TimeSpan.FromMilliseconds(1),
            () => new HeartbeatRequest { NodeId = "n", AppliedRevision = Interlocked.Increment(ref sent) }, TimeProvider.System,
            NullLogger<Heartbeat>.Instance);
        using var usual = new Heartbeat(new FakeManager().Client(), TimeSpan.FromMilliseconds(1),
            () => new HeartbeatRequest { NodeId = "n" }, TimeProvider.System, NullLogger<Heartbeat>.Instance);
        var usuallySent = 0;
        usual.Answered += _ => Interlocked.Increment(ref usuallySent);
        heartbeat.Start();
        await heartbeat.FirstAnswer;
        usual.Start();
        await Eventually.True(() => Volatile.Read(ref usuallySent) >= 20);
        Assert.Equal((1, TimeSpan.FromMinutes(1)), (Volatile.Read(ref sent), heartbeat.Pause));

        heartbeat.SkipPause();

        await Eventually.True(() => Volatile.Read(ref sent) == 2);
    }
}
