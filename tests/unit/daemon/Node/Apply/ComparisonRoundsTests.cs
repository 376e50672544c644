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

    [Theory]
    [InlineData(4, 1)]
    [InlineData(5, 13)]
    [InlineData(10, 14)]
    [InlineData(100, ResyncRounds.Turns)]
    public void Without_changes_many_networks_are_spread_over_the_longest_round(int count, int expectedTurns)
    {
        var (rounds, networks) = (new ResyncRounds(_time), Enumerable.Range(0, count).Select(number => $"n{number}").ToList());
        Round(rounds, networks);

        var turns = Round(rounds, networks);

        Assert.Equal(networks, turns.SelectMany(turn => turn));
        Assert.Equal(expectedTurns, turns.Count);
    }

    [Fact]
    public void A_change_speeds_up_the_rest_of_its_round_and_the_next_one()
    {
        var (rounds, networks) = (new ResyncRounds(_time), Enumerable.Range(0, 9).Select(number => $"n{number}").ToList());
        Round(rounds, networks);
        rounds.Next(networks, 1);

        rounds.NoteChange();

        Assert.Equal([2, 3, 14], Enumerable.Range(0, 3).Select(_ => Round(rounds, networks).Count));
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

    private static List<IReadOnlyList<string>> Round(ResyncRounds rounds, List<string> networks)
    {
        var turns = new List<IReadOnlyList<string>>();
        for (long? completed = null; completed is null;)
        {
            (var turn, completed) = rounds.Next(networks, 1)!.Value;
            turns.Add(turn);
        }
        return turns;
    }
}
