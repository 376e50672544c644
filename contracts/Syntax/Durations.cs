using System.Globalization;
using System.Text.RegularExpressions;

namespace OverlayNet.Contracts;

/// <summary>
/// Reads and writes durations: <c>500ms</c>, <c>1.5s</c>, <c>1m30s</c>, <c>7d</c>. docs/reference/cli.md describes the syntax.
/// </summary>
public static partial class Durations
{
    public static readonly TimeSpan Millisecond = TimeSpan.FromMilliseconds(1), Second = TimeSpan.FromSeconds(1);

    /// <summary>A century. Longer durations are read as this, so that no arithmetic on a result overflows.</summary>
    public static readonly TimeSpan Max = TimeSpan.FromDays(36500);

    private const string Number = @"(?<number>[0-9]+(?:\.[0-9]*)?|\.[0-9]+)";

    /// <param name="bareUnit">The unit of a number without one; null: a unit is required.</param>
    /// <returns>Null: malformed. The result can be negative; <see cref="DurationRange"/> checks limits.</returns>
    public static TimeSpan? Parse(string? text, TimeSpan? bareUnit)
    {
        var match = Syntax().Match(text ?? "");
        var (numbers, units) = (match.Groups["number"].Captures, match.Groups["unit"].Captures);
        if (!match.Success || (units.Count == 0 && bareUnit is null))
            return null;
        var ticks = 0m;
        for (var i = 0; i < numbers.Count; i++)
        {
            var unit = units.Count == 0 ? bareUnit!.Value.Ticks : TicksOf(units[i].Value);
            var fits = decimal.TryParse(numbers[i].ValueSpan, CultureInfo.InvariantCulture, out var count) && count < Max.Ticks / unit;
            ticks = fits ? Math.Min(ticks + count * unit, Max.Ticks) : Max.Ticks;
        }
        return TimeSpan.FromTicks((long)Math.Ceiling(ticks) * (match.Groups["minus"].Success ? -1 : 1));
    }

    /// <summary>Go's subset, for Consul's API: no spaces, no days, and a bare number only for 0.</summary>
    /// <returns>Null: malformed, negative or too long.</returns>
    public static TimeSpan? ParseGo(string text) =>
        !NotGo().IsMatch(text) && Parse(text, text == "0" ? Second : null) is { Ticks: >= 0 } value && value < Max ? value : null;

    /// <summary>The nearest whole number of milliseconds; 0, which often means "off", only for zero.</summary>
    public static long Milliseconds(TimeSpan value) => Math.Max((long)Math.Round(value.TotalMilliseconds), Math.Sign(value.Ticks));

    /// <summary>For help and messages: in the largest unit that gives a whole number.</summary>
    public static string Format(TimeSpan value) => value == TimeSpan.Zero
        ? "0"
        : Format(value, Array.Find(["d", "h", "m", "s"], unit => value.Ticks % TicksOf(unit) == 0) ?? "ms");

    /// <summary>For files and requests: in seconds or milliseconds, which earlier releases read too.</summary>
    public static string FormatPortable(long milliseconds) =>
        Format(TimeSpan.FromMilliseconds(milliseconds), milliseconds % 1000 == 0 ? "s" : "ms");

    private static string Format(TimeSpan value, string unit) =>
        string.Create(CultureInfo.InvariantCulture, $"{value.Ticks / TicksOf(unit)}{unit}");

    private static decimal TicksOf(string unit) => unit switch
    {
        "d" => TimeSpan.TicksPerDay,
        "h" => TimeSpan.TicksPerHour,
        "m" or "min" => TimeSpan.TicksPerMinute,
        "s" or "sec" => TimeSpan.TicksPerSecond,
        "ms" => TimeSpan.TicksPerMillisecond,
        "ns" => 1m / TimeSpan.NanosecondsPerTick,
        _ => TimeSpan.TicksPerMicrosecond,
    };

    // Go writes microseconds with the micro sign, and reads the Greek mu too.
    [GeneratedRegex($@"^\s*(?:\+|(?<minus>-))?(?:{Number}|(?:{Number}\s*(?<unit>[nmu\u00b5\u03bc]s|sec|min|[smhd]))+)\s*\z")]
    private static partial Regex Syntax();

    [GeneratedRegex(@"\s|sec|min|d")]
    private static partial Regex NotGo();
}
