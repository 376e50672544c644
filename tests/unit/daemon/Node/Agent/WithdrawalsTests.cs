using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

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

        loop.Parts.Writer.Withdraw("e1", "its network namespace is gone");

        await Eventually.True(() => loop.Plane.Last?.Endpoints.ContainsKey("e1") == false);
        Assert.Single(loop.Journal.Removals);
        status = HttpStatusCode.OK;
        await Eventually.True(() => loop.Journal.Removals.Count == 0);
    }

    [Fact]
    public async Task One_that_a_manager_does_not_let_go_holds_up_no_other_and_is_named()
    {
        await using var loop = new LoopFixture();
        loop.Manager.Answer = request => request.RequestUri!.AbsolutePath.EndsWith("/e1", StringComparison.Ordinal)
            ? HttpStatusCode.Conflict
            : HttpStatusCode.OK;
        loop.Start();
        loop.Parts.Writer.Withdraw("e1", "its network namespace is gone");
        await Eventually.True(() => loop.Journal.Removals is [{ Refusal: not null }]);

        loop.Parts.Writer.Withdraw("e2", "its network namespace is gone");

        await Eventually.True(() => loop.Journal.Removals is [{ Name: "e1" }]);
        loop.Manager.Answer = _ => HttpStatusCode.OK;
        await Eventually.True(() => loop.Journal.Removals.Count == 0);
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
        loop.Parts.Writer.Withdraw("e1", "its network namespace is gone");
        await Eventually.True(() => Volatile.Read(ref asked) > 0);

        loop.Parts.Writer.Withdraw("e2", "its network namespace is gone");

        await Eventually.True(() => loop.Journal.Removals.Count == 0);
    }

    [Fact]
    public async Task A_queued_removal_survives_a_restart_until_it_is_done_and_its_id_is_not_reused_before()
    {
        await using var loop = new LoopFixture();
        loop.Manager.Answer = _ => HttpStatusCode.ServiceUnavailable;
        loop.Start();
        await loop.Parts.Writer.RemoveAsync(loop.Follower.Current.Endpoints["e1"]);
        var again = new EndpointCreateRequest { Id = "e1", Name = "e1", NodeId = TestRegistry.NodeA, Network = TestRegistry.Net };

        Assert.Equal(["e1"], Resumed());
        var refusal = await Assert.ThrowsAsync<RegistryException>(() => loop.Parts.Writer.CreateAsync(again, default));
        Assert.Equal(503, refusal.Status);
        Assert.Contains("is not removed yet", refusal.Message, StringComparison.Ordinal);

        loop.Manager.Answer = _ => HttpStatusCode.OK;
        await Eventually.True(() => loop.Journal.Removals.Count == 0);
        // Now the request reaches the manager.
        loop.Manager.Answer = _ => HttpStatusCode.Conflict;
        Assert.Equal(409, (await Assert.ThrowsAsync<RegistryException>(() => loop.Parts.Writer.CreateAsync(again, default))).Status);
        Assert.Empty(Resumed());

        IEnumerable<string> Resumed() => loop.ResumedJournal().Removals.Select(pending => pending.Name);
    }
}
