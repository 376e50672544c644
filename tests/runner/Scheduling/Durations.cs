using System.Globalization;

namespace OverlayNet.TestRunner.Scheduling;

/// <summary>What a group of tests took. The CPU time includes the daemons and other programs that it started.</summary>
internal sealed record Duration(string Group, int Cases, double Seconds, double CpuSeconds);

/// <summary>The file that records each group's <see cref="Duration"/>, and the order that follows from it.</summary>
internal static class Durations
{
    public const string FileName = "durations.txt";

    /// <summary>Longest first.</summary>
    public static IEnumerable<string> Format(IEnumerable<Duration> durations) =>
    [
        "# seconds   CPU  cases  group",
        .. durations.OrderByDescending(duration => duration.Seconds).Select(duration => string.Create(CultureInfo.InvariantCulture,
            $"{duration.Seconds,9:0} {duration.CpuSeconds,5:0} {duration.Cases,6}  {duration.Group}")),
    ];

    public static List<Duration> Parse(IEnumerable<string> lines) =>
    [
        .. lines.Where(line => !line.StartsWith('#')).Select(line => line.Split(' ', 4, StringSplitOptions.RemoveEmptyEntries))
            .Select(words => new Duration(words[3], (int)Number(words[2]), Number(words[0]), Number(words[1]))),
    ];

    /// <summary>A long job that starts late would be the last to end. A job without a record may be long, so it comes first.</summary>
    public static List<Job> LongestFirst(IEnumerable<Job> jobs, IEnumerable<Duration> recorded)
    {
        var byGroup = recorded.ToDictionary(duration => duration.Group);
        return [.. jobs.OrderByDescending(job =>
            byGroup.TryGetValue(job.Name, out var duration) ? duration.Seconds * job.Cases / duration.Cases : double.MaxValue)];
    }

    private static double Number(string text) => double.Parse(text, CultureInfo.InvariantCulture);
}
