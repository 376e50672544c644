using System.Globalization;
using OverlayNet.TestRunner.Host;

namespace OverlayNet.TestRunner.Scheduling;

/// <summary>The results of soak tests as Markdown: a table, and what the tests printed about their runs.</summary>
internal static class SoakReport
{
    public static IEnumerable<string> Lines(IReadOnlyList<TestEvent> results) =>
    [
        "| test | outcome | duration |",
        "|---|---|---|",
        .. results.Select(test => string.Create(CultureInfo.InvariantCulture, $"| {test.Name} | {test.Outcome} | {test.Seconds:0} s |")),
        .. string.Concat(results.Select(test => test.Output)).TrimEnd() is { Length: > 0 } printed
            ? ["", "```", printed, "```"]
            : (string[])[],
    ];
}
