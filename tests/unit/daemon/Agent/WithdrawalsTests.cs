using System.Net;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Agent;

public sealed class WithdrawalsTests
{
    [Fact]
    public async Task An_endpoint_that_is_gone_leaves_this_nodes_plans_at_once_and_the_registry_when_a_manager_answers()
    {
        await using var loop = new LoopFixture();
        var status = HttpStatusCode.ServiceUnavailable;
        loop.Manager.Answer = _ => status;
        loop.Start();

        loop.Withdrawals.Withdraw("e1", "its network namespace is gone");

        await Eventually.True(() => loop.Plane.Calls is [.., var last] && last.Suppressed.Contains("e1"));
        Assert.Equal(1, loop.Withdrawals.Pending);
        status = HttpStatusCode.OK;
        await Eventually.True(() => loop.Withdrawals.Pending == 0);
    }

    [Fact]
    public async Task One_that_a_manager_does_not_let_go_holds_up_no_other_and_is_named()
    {
        await using var loop = new LoopFixture();
        loop.Manager.Answer = request => request.RequestUri!.AbsolutePath.EndsWith("/e1", StringComparison.Ordinal)
            ? HttpStatusCode.Conflict
            : HttpStatusCode.OK;
        loop.Start();
        loop.Withdrawals.Withdraw("e1", "its network namespace is gone");
        await Eventually.True(() => loop.Withdrawals.PendingFor(TimeSpan.Zero) is [{ Refusal: not null }]);

        loop.Withdrawals.Withdraw("e2", "its network namespace is gone");

        await Eventually.True(() => loop.Withdrawals.PendingFor(TimeSpan.Zero) is [{ Name: "e1" }]);
        loop.Manager.Answer = _ => HttpStatusCode.OK;
        await Eventually.True(() => loop.Withdrawals.Pending == 0);
    }

    [Fact]
    public async Task A_failure_that_nobody_expected_ends_neither_its_own_withdrawal_nor_those_after_it()
    {
        await using var loop = new LoopFixture();
        var asked = 0;
        loop.Manager.Answer = _ => Interlocked.Increment(ref asked) == 1
            ? throw new InvalidDataException("what no manager says")
            : HttpStatusCode.OK;
        loop.Start();
        loop.Withdrawals.Withdraw("e1", "its network namespace is gone");
        await Eventually.True(() => Volatile.Read(ref asked) > 0);

        loop.Withdrawals.Withdraw("e2", "its network namespace is gone");

        await Eventually.True(() => loop.Withdrawals.Pending == 0);
    }

    [Fact]
    public async Task A_queued_removal_survives_a_restart_until_it_is_done_and_its_id_is_not_reused_before()
    {
        await using var loop = new LoopFixture();
        loop.Manager.Answer = _ => HttpStatusCode.ServiceUnavailable;
        loop.Start();
        loop.Withdrawals.Queue(loop.Follower.Current.Endpoints["e1"], "detached");

        Assert.Equal(["e1"], Resumed());
        Assert.Equal(503, (await Assert.ThrowsAsync<RegistryException>(() => loop.Withdrawals.FlushAsync("e1"))).Status);

        loop.Manager.Answer = _ => HttpStatusCode.OK;
        await Eventually.True(() => loop.Withdrawals.Pending == 0);
        await loop.Withdrawals.FlushAsync("e1");
        Assert.Empty(Resumed());

        IEnumerable<string> Resumed()
        {
            var next = loop.NewWithdrawals();
            next.Resume();
            return next.PendingFor(TimeSpan.Zero).Select(pending => pending.Name);
        }
    }
}
