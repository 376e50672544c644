using OverlayNet.Daemon.Managers;

namespace OverlayNet.UnitTests.Daemon.Managers;

public sealed class StoreMachineTests
{
    private static readonly StoreFacts Member = new() { Kind = StoreKind.Member, Generation = 2, IsRunning = true };
    private StoreState _state = new();

    [Fact]
    public void A_member_is_opened_and_then_maintained()
    {
        Assert.Equal(StoreAction.Open, Check(Member));
        Assert.Equal(StoreAction.Wait, Step(new StoreInput.Working()));
        Assert.Equal(StoreAction.Maintain, Check(Member with { IsOpen = true, HasQuorum = true }));
    }

    [Theory]
    [InlineData(Standing.Member, true, StoreAction.JoinIfContradicted)]
    [InlineData(Standing.Member, false, StoreAction.Open)]
    [InlineData(Standing.Unknown, true, StoreAction.Open)]
    internal void A_stopped_member_is_judged_before_it_meets_a_majority(Standing standing, bool canJudge, StoreAction expected)
    {
        Assert.Equal(StoreAction.Inspect, Check(Member with { IsRunning = false, OthersCanJudge = canJudge }));
        Assert.Equal(expected, Step(new StoreInput.Asked(standing)));
    }

    [Theory]
    [InlineData(true, 1)]
    [InlineData(false, 20)]
    public void A_member_starts_once_it_is_found_intact_or_no_verdict_comes(bool isIntact, int seconds)
    {
        var stopped = Member with { IsRunning = false, OthersCanJudge = true };
        Check(stopped);
        Step(new StoreInput.Failed());
        Assert.Equal(StoreAction.AskOthers, Check(stopped));
        Assert.Equal(StoreAction.JoinIfContradicted, Step(new StoreInput.Asked(Standing.Member)));
        Step(isIntact ? new StoreInput.Intact() : new StoreInput.Failed());

        Check(stopped with { Now = TimeSpan.FromSeconds(seconds) });

        Assert.Equal(StoreAction.Open, Step(new StoreInput.Asked(Standing.Member)));
    }

    [Theory]
    [InlineData(false, Standing.Member, false, true)]
    [InlineData(false, Standing.Unknown, true, true)]
    [InlineData(true, Standing.Member, true, true)]
    [InlineData(false, Standing.Unknown, false, false)]
    [InlineData(true, Standing.Member, false, false)]
    internal void A_member_that_hangs_leaves_the_decision_to_the_others(bool isOpen, Standing standing, bool canJudge, bool asks)
    {
        var hanging = Member with { IsOpen = isOpen, OthersServe = true, OthersCanJudge = canJudge };

        var actions = Enumerable.Range(0, 6).Select(round =>
        {
            Step(new StoreInput.Failed());
            Check(hanging with { Now = TimeSpan.FromSeconds(20 * round) });
            return Step(new StoreInput.Asked(standing)) == StoreAction.JoinIfContradicted;
        });

        Assert.Equal([false, false, asks, false, false, asks], actions);
    }

    [Fact]
    public void Time_without_a_majority_does_not_count_as_hanging()
    {
        StoreAction Round(int seconds, Standing standing)
        {
            Step(new StoreInput.Failed());
            Check(Member with { IsOpen = true, OthersCanJudge = true, Now = TimeSpan.FromSeconds(seconds) });
            return Step(new StoreInput.Asked(standing));
        }

        Round(0, Standing.Unknown);
        Round(60, Standing.Unknown);

        Assert.Equal(StoreAction.Maintain, Round(61, Standing.Member));
        Assert.Equal(StoreAction.JoinIfContradicted, Round(92, Standing.Member));
    }

    [Fact]
    public void Missing_data_is_replaced_only_when_the_others_have_a_majority()
    {
        Assert.Equal(StoreAction.AskOthers, Check(Member with { IsRunning = false, IsDataMissing = true }));
        Assert.Equal(StoreAction.Open, Step(new StoreInput.Asked(Standing.Unknown)));
        Assert.Equal(StoreAction.Join, Step(new StoreInput.Asked(Standing.Member)));
    }

    [Fact]
    public void A_member_that_has_exited_is_read_once_if_no_majority_is_left()
    {
        var open = Member with { IsOpen = true };
        Assert.Equal(StoreAction.AskOthers, Check(open));
        Assert.Equal(StoreAction.Maintain, Check(open with { IsRunning = false, HasQuorum = true }));
        Assert.Equal(StoreAction.AskOthers, Check(open with { OthersServe = true }));

        Assert.Equal([StoreAction.Inspect, StoreAction.AskOthers], [Check(open), Check(open)]);

        Step(new StoreInput.Working());
        Assert.Equal([StoreAction.AskOthers, StoreAction.Inspect], [Check(open), Check(open with { IsRunning = false })]);
    }

    [Fact]
    public void Three_crashes_in_a_row_count_as_damage()
    {
        var crashed = Member with { IsRunning = false, HasCrashed = true };
        Check(Member with { IsRunning = false });

        Assert.Equal([StoreAction.Open, StoreAction.Open, StoreAction.AskOthers], [Check(crashed), Check(crashed), Check(crashed)]);
        Assert.Equal(StoreAction.Join, Step(new StoreInput.Asked(Standing.Member)));
    }

    [Fact]
    public void A_diverged_store_stays_stopped_while_the_others_serve_and_runs_again_without_them()
    {
        var stopped = Member with { IsOpen = true, IsRunning = false, OthersServe = true };
        Assert.Equal(StoreAction.Join, Check(stopped with { IsContradicted = true }));
        Assert.Equal(StoreAction.Wait, Step(new StoreInput.Diverged()));

        Assert.Equal(StoreAction.Join, Check(stopped));
        Step(new StoreInput.NotJoined());
        Assert.Equal(StorePhase.Diverged, _state.Phase);

        Assert.Equal(StoreAction.AskOthers, Check(stopped with { OthersServe = false }));
        Assert.Equal(StoreAction.Maintain, Step(new StoreInput.Asked(Standing.Unknown)));
    }

    private StoreAction Check(StoreFacts facts) => Step(new StoreInput.Checked(facts));

    private StoreAction Step(StoreInput input)
    {
        (_state, var action) = StoreMachine.Step(_state, input);
        return action;
    }
}
