using System.Globalization;
using OverlayNet.Contracts;

namespace OverlayNet.UnitTests.Daemon.Syntax;

public sealed class DurationTests
{
    private static readonly (string Unit, long Nanoseconds)[] Units =
    [
        ("ns", 1), ("us", 1000), ("\u00b5s", 1000), ("ms", 1_000_000), ("s", 1_000_000_000), ("sec", 1_000_000_000),
        ("m", 60_000_000_000), ("min", 60_000_000_000), ("h", 3_600_000_000_000), ("d", 86_400_000_000_000),
    ];

    [Theory]
    [InlineData("500ms", 500)]
    [InlineData("1.1s", 1100)]
    [InlineData(".5", 500)]
    [InlineData("5.", 5000)]
    [InlineData("+5", 5000)]
    [InlineData("-1m30s", -90_000)]
    [InlineData(" 5 min ", 300_000)]
    [InlineData("007", 7000)]
    public void Spellings(string text, long milliseconds) =>
        Assert.Equal(TimeSpan.FromMilliseconds(milliseconds), Durations.Parse(text, Durations.Second));

    [Fact]
    public void Malformed_text_is_refused() => Assert.All(
        [null, "", " ", ".", "s", "-", "--5", "+-5", "5-", "1M", "1H", "5S", "NaN", "Infinity", "NaNs", "1e1", "0x10", "1,5s", "1.2.3s",
            "1m30", "1m-30s", "1 000", "1y", "5ss", "\u0665s", "5s\0"],
        (string? text) => Assert.Null(Durations.Parse(text, Durations.Second)));

    [Fact]
    public void Parts_add_up_exactly()
    {
        var random = new Random(1);
        for (var round = 0; round < 5000; round++)
        {
            var parts = Enumerable.Range(0, random.Next(1, 4))
                .Select(_ => (Count: random.Next(1_000_000) / 1000m, Of: Units[random.Next(Units.Length)])).ToList();
            var text = string.Concat(parts.Select(part => part.Count.ToString(CultureInfo.InvariantCulture) + part.Of.Unit));
            var expected = TimeSpan.FromTicks((long)Math.Ceiling(parts.Sum(part => part.Count * part.Of.Nanoseconds) / 100));

            Assert.Equal(expected, Durations.Parse(text, null));
            Assert.Equal(parts.Any(part => part.Of.Unit is "sec" or "min" or "d") ? null : expected, Durations.ParseGo(text));
        }
    }

    [Fact]
    public void What_is_written_is_read_back()
    {
        var random = new Random(2);
        for (var round = 0; round < 5000; round++)
        {
            var milliseconds = random.NextInt64(2000) * random.GetItems([1, 1000, 60_000, 3_600_000, 86_400_000], 1)[0];
            var value = TimeSpan.FromMilliseconds(milliseconds);

            Assert.Equal(value, Durations.Parse(Durations.Format(value), Durations.Second));
            Assert.Equal(value, Durations.Parse(Durations.FormatPortable(milliseconds), null));
            Assert.Matches("^[0-9]+m?s$", Durations.FormatPortable(milliseconds));
            Assert.Equal(value, Durations.Parse($"{milliseconds}", Durations.Millisecond));
            Assert.Null(Durations.Parse($"{milliseconds}", null));
        }
    }

    [Fact]
    public void Huge_numbers_do_not_overflow()
    {
        for (var digits = 20; digits < 400; digits++)
        {
            foreach (var (unit, _) in Units)
            {
                var part = new string('9', digits) + unit;
                Assert.Equal(Durations.Max, Durations.Parse(part + part + "1s", null));
                Assert.Equal(-Durations.Max, Durations.Parse("-" + part, null));
            }
        }
    }

    [Fact]
    public void Any_text_gives_a_value_in_the_range_or_none()
    {
        var (random, accepted) = (new Random(3), 0);
        var range = new DurationRange("10s", "1h") { WholeSeconds = true, AllowsZero = true };
        for (var round = 0; round < 50_000; round++)
        {
            var text = new string(random.GetItems("00112599..smhdnue+- ".AsSpan(), random.Next(7)));
            if (range.Parse(text) is not { } value)
                continue;
            accepted++;
            var exact = Durations.Parse(text, Durations.Second)!.Value;
            Assert.Equal(Math.Ceiling(exact.TotalSeconds), value.TotalSeconds);
            Assert.True(exact == TimeSpan.Zero || value.TotalSeconds is >= 10 and <= 3600, text);
        }
        Assert.True(accepted > 1000);
    }

    [Fact]
    public void A_fraction_never_becomes_zero()
    {
        var range = new DurationRange("0", "1d") { WholeSeconds = true };

        Assert.Equal(Durations.Second, range.Parse("1ns"));
        Assert.Null(range.Parse("-1ms"));
        Assert.Equal(1, Durations.Milliseconds(Durations.Parse("1ns", null)!.Value));
    }
}
