using OverlayNet.Daemon.Apply;

namespace OverlayNet.UnitTests.Daemon.Apply;

public sealed class ResyncRoundsTests
{
    private readonly ManualTime _time = new();

    [Theory]
    [InlineData(0, 1)]
    [InlineData(4, 1)]
    [InlineData(10, 3)]
    [InlineData(100, ResyncRounds.Turns)]
    [InlineData(3000, ResyncRounds.Turns)]
    public void A_round_compares_each_network_once_and_vouches_for_the_revision_it_began_at(int count, int expectedTurns)
    {
        var networks = Enumerable.Range(0, count).Select(number => $"n{number}").ToList();
        var rounds = new ResyncRounds(_time);

        var turns = Enumerable.Range(0, expectedTurns).Select(turn => rounds.Next(networks, revision: 7 + turn)!.Value).ToList();

        Assert.Equal(networks, turns.SelectMany(turn => turn.Networks));
        Assert.Equal([.. new long?[expectedTurns - 1], 7], turns.Select(turn => turn.Completes));
    }

    [Fact]
    public void A_second_of_work_is_followed_by_nineteen_of_rest()
    {
        var rounds = new ResyncRounds(_time);
        rounds.Spent(TimeSpan.FromSeconds(1));

        _time.Advance(TimeSpan.FromSeconds(18));
        Assert.Null(rounds.Next(["app"], 1));
        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.NotNull(rounds.Next(["app"], 1));
    }
}
