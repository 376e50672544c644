using OverlayNet.Daemon.FloatingVips;

namespace OverlayNet.UnitTests.Daemon.FloatingVips;

public sealed class SetScheduleTests
{
    private readonly ManualTime _time = new();
    private readonly SetSchedule _schedule;

    public SetScheduleTests() => _schedule = new SetSchedule(_time);

    [Fact]
    public void Between_rounds_only_the_sets_with_news_are_due()
    {
        Assert.Null(_schedule.Take());
        _schedule.EndRound(200);

        _schedule.Mark("front");

        Assert.Equal(["front"], _schedule.Take()!);
        Assert.Empty(_schedule.Take()!);
    }

    [Theory]
    [InlineData(1, 200)]
    [InlineData(800, 200)]
    [InlineData(2000, 500)]
    public void News_does_not_delay_the_next_round(int sets, int periodMs)
    {
        _schedule.EndRound(sets);
        _time.Advance(TimeSpan.FromMilliseconds(periodMs - 1));
        _schedule.Mark("front");
        Assert.NotNull(_schedule.Take());

        Assert.Equal(TimeSpan.FromMilliseconds(1), _schedule.UntilRound);
        _time.Advance(_schedule.UntilRound);
        Assert.Null(_schedule.Take());
    }

    [Fact]
    public void A_change_of_the_host_starts_one_round_at_once()
    {
        _schedule.EndRound(1);

        _schedule.MarkAll();

        Assert.Null(_schedule.Take());
        _schedule.EndRound(1);
        Assert.NotNull(_schedule.Take());
    }
}
