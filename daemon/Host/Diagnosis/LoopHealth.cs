using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>What status and doctor say of the loops that do the daemon's work in the background.</summary>
internal static class LoopHealth
{
    /// <summary>A failure is trouble for so long: a loop that cannot go on fails again within seconds.</summary>
    private static readonly TimeSpan Recent = TimeSpan.FromSeconds(45);

    /// <param name="revision">What the node has applied.</param>
    public static PartStatus Part(long revision) => Part(Supervisor.Loops, DateTimeOffset.UtcNow) with { Revision = revision };

    public static IEnumerable<Finding> Examine() => Examine(Supervisor.Loops, DateTimeOffset.UtcNow);

    internal static PartStatus Part(IReadOnlyList<LoopStatus> loops, DateTimeOffset now)
    {
        var last = loops.MaxBy(loop => loop.LastFailureAt);
        var failed = loops.Where(loop => loop.Failures > 0).Select(
            loop => string.Create(CultureInfo.InvariantCulture, $"{loop.Name} {loop.Failures}")).ToList();
        return new PartStatus
        {
            Name = "loops",
            Ok = !loops.Any(loop => IsRecent(loop, now)),
            LastError = last?.LastError is { } error ? $"{last.Name}: {error}" : null,
            LastErrorAt = last?.LastFailureAt,
            Detail = $"{loops.Sum(loop => loop.Running)} background tasks running, " +
                (failed.Count == 0 ? "none has failed" : $"failures since startup: {string.Join(", ", failed)}"),
        };
    }

    internal static IEnumerable<Finding> Examine(IReadOnlyList<LoopStatus> loops, DateTimeOffset now) =>
        loops.Where(loop => IsRecent(loop, now)).Select(loop => DoctorChecks.DaemonLoops.Found(loop.Name,
            string.Create(CultureInfo.InvariantCulture,
                $"a background task of the daemon has failed {loop.Failures} times, " +
                    $"most recently {(now - loop.LastFailureAt!.Value).TotalSeconds:0} s ago; the daemon retries it"),
            loop.LastError, "fix the cause of the reported error; the daemon's log has the details (journalctl -u overlaynetd)"));

    private static bool IsRecent(LoopStatus loop, DateTimeOffset now) => loop.LastFailureAt is { } at && now - at < Recent;
}
