using OverlayNet.Contracts;
using OverlayNet.Daemon.Apply;
using OverlayNet.UnitTests.Daemon.Agent;

namespace OverlayNet.UnitTests.Daemon.Apply;

public sealed class ReconcilerTests
{
    private static readonly RegistryChange Nothing = new();

    [Fact]
    public async Task The_first_application_compares_everything_and_a_change_is_brought_about_by_itself()
    {
        await using var loop = new LoopFixture();
        loop.Start();
        await loop.Reconciler.ApplyThroughAsync(7).WaitAsync(LoopFixture.Timeout);

        var revision = await loop.Change(Nothing);
        var outcome = await loop.Reconciler.ApplyThroughAsync(revision).WaitAsync(LoopFixture.Timeout);

        Assert.Equal(revision, outcome.Revision);
        Assert.True(loop.Plane.Calls[0].Whole);
        Assert.False(loop.Plane.Calls[^1].Whole);
        Assert.Equal((revision, 7L), (loop.Reconciler.AppliedRevision, loop.Reconciler.ComparedRevision));
    }

    [Fact]
    public async Task Everything_is_compared_again_after_a_while_and_soon_after_the_kernel_was_changed()
    {
        await using var loop = new LoopFixture();
        loop.Start();
        await loop.Reconciler.ApplyThroughAsync(7).WaitAsync(LoopFixture.Timeout);
        int Compared() => loop.Plane.Calls.Count(call => call.Whole);

        loop.Time.Advance(LoopFixture.Resync);
        loop.Reconciler.Wake();
        await Eventually.True(() => Compared() == 2);

        loop.Reconciler.Repair();
        loop.Time.Advance(TimeSpan.FromMilliseconds(100));
        await Eventually.True(() => Compared() == 3);
    }

    [Fact]
    public async Task The_watchdog_counts_the_time_in_an_application_and_not_the_time_between_two()
    {
        await using var loop = new LoopFixture();
        using var hanging = new SemaphoreSlim(0);
        loop.Start();
        await loop.Reconciler.ApplyThroughAsync(7).WaitAsync(LoopFixture.Timeout);
        loop.Plane.Applying = revision => hanging.Wait(revision > 7 ? LoopFixture.Timeout : TimeSpan.Zero);

        loop.Time.Advance(TimeSpan.FromMinutes(5));
        await Eventually.True(() => loop.Reconciler.BusyFor == TimeSpan.Zero);

        var revision = await loop.Change(Nothing);
        await Eventually.True(() => loop.Plane.Calls[^1].Revision == revision);
        loop.Time.Advance(TimeSpan.FromMinutes(2));
        Assert.Equal(TimeSpan.FromMinutes(2), loop.Reconciler.BusyFor);

        loop.Plane.Applying = _ => { };
        hanging.Release();
        await Eventually.True(() => loop.Reconciler.BusyFor == TimeSpan.Zero);
    }

    [Fact]
    public async Task Nothing_is_applied_while_nothing_is_known()
    {
        await using var loop = new LoopFixture(known: false);
        loop.Start();
        loop.Reconciler.Repair();
        var stream = await loop.Manager.StreamFrom(-1);
        Assert.Empty(loop.Plane.Calls);

        await stream.Send(
            new WatchMessage { Revision = 3, Snapshot = new RegistrySnapshot { ClusterId = "c", ClusterDomain = "d", Revision = 3 } });

        await loop.Reconciler.ApplyThroughAsync(3).WaitAsync(LoopFixture.Timeout);
    }

    [Fact]
    public async Task An_application_that_fails_is_told_and_the_next_change_is_brought_about()
    {
        await using var loop = new LoopFixture();
        loop.Plane.Applying = revision =>
        {
            if (revision == 7)
                throw new IOException("no space left on device");
        };
        loop.Start();
        await Eventually.True(() => loop.Reconciler.Last.Errors.GetValueOrDefault("") == "no space left on device");

        var revision = await loop.Change(Nothing);
        var outcome = await loop.Reconciler.ApplyThroughAsync(revision).WaitAsync(LoopFixture.Timeout);

        Assert.Empty(outcome.Errors);
    }

    [Fact]
    public async Task A_listener_that_fails_keeps_the_others_from_nothing()
    {
        await using var loop = new LoopFixture();
        var heard = 0L;
        loop.Reconciler.Applied += _ => throw new InvalidOperationException("a listener's own fault");
        loop.Reconciler.Applied += outcome => Volatile.Write(ref heard, outcome.Revision);
        loop.Start();
        await Eventually.True(() => Volatile.Read(ref heard) == 7);

        var revision = await loop.Change(Nothing);

        await Eventually.True(() => Volatile.Read(ref heard) == revision);
    }

    [Fact]
    public async Task What_is_gone_is_planned_without_until_the_registry_has_dropped_it()
    {
        await using var loop = new LoopFixture();
        loop.Manager.Answer = _ => System.Net.HttpStatusCode.ServiceUnavailable;
        loop.Start();
        await loop.Reconciler.ApplyThroughAsync(7).WaitAsync(LoopFixture.Timeout);
        loop.Journal.Remove("e1", durably: false);
        await loop.Reconciler.ApplyThroughAsync(7).WaitAsync(LoopFixture.Timeout);
        Assert.Equal(["e1"], loop.Follower.Committed.Endpoints.Keys.Except(loop.Plane.Last!.Endpoints.Keys));

        var revision = await loop.Change(new RegistryChange { DeletedKind = "endpoint", DeletedId = "e1" });
        await loop.Reconciler.ApplyThroughAsync(revision).WaitAsync(LoopFixture.Timeout);

        Assert.Same(loop.Follower.Committed, loop.Plane.Last);
    }

    [Fact]
    public async Task It_stops_at_any_moment_and_may_be_woken_after_it()
    {
        for (var i = 0; i < 30; i++)
        {
            await using var loop = new LoopFixture();
            var applying = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            loop.Plane.Applying = _ => applying.TrySetResult();
            loop.Start();
            // Before the loop runs, while it applies, and while changes come.
            if (i % 3 > 0)
                await applying.Task.WaitAsync(LoopFixture.Timeout);
            if (i % 3 > 1)
                await loop.Change(Nothing);

            await loop.Stop();

            var calls = loop.Plane.Calls.Count;
            loop.Reconciler.Wake();
            loop.Reconciler.Repair();
            loop.Journal.Remove("e1", durably: false);
            loop.Reconciler.SetStopped(["e2"]);
            Assert.Equal(calls, loop.Plane.Calls.Count);
        }
    }
}
