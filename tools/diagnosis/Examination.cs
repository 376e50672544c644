using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis;

/// <summary>What came of an examination.</summary>
/// <param name="Findings">Each cause, followed by its effects.</param>
/// <param name="Repairable">The findings that the program itself can repair.</param>
internal sealed record Examined(IReadOnlyList<string> Checked, IReadOnlyList<Finding> Findings, IReadOnlyList<Diagnosed> Repairable,
    IReadOnlyList<DoctorStage> Stages);

/// <summary>
/// Makes all checks of a node side by side. A change that is just being applied is no fault: what a check finds on a node with a
/// running daemon is looked at once more a moment later, by that check alone.
/// </summary>
/// <param name="first">The node as it is read now.</param>
/// <param name="again">Reads it once more; null: it cannot be read any more.</param>
internal sealed class Examination(NodeReading first, Func<NodeReading?> again)
{
    /// <summary>A repaired path leaves the health summary after the next probe, heartbeat and update of the summary.</summary>
    private static readonly TimeSpan MaxSummaryLag = TimeSpan.FromSeconds(4);

    private readonly object _gate = new();
    private readonly List<Diagnosed> _found = [], _ofDaemon = [];

    /// <param name="only">Names of checks; empty: all, and what the daemon finds by itself.</param>
    /// <param name="progress">Is told how many checks of how many are done.</param>
    public Examined Run(IReadOnlyCollection<string> only, Action<int, int>? progress = null)
    {
        var started = TimeProvider.System.GetTimestamp();
        var stages = new List<DoctorStage>();
        IReadOnlyList<string> own = [];
        List<CheckupPart> parts = [.. Checkup.Select(only)];
        if (only.Count == 0 && first.IsRunning)
        {
            parts.Add(new CheckupPart("own", input =>
            {
                var report = input.Own();
                own = report?.Checked ?? own;
                return (report?.Findings ?? []).Select(finding => new Diagnosed(finding));
            }));
        }
        var second = new Lazy<NodeReading?>(() =>
        {
            Thread.Sleep(Attempt.Moment);
            return again();
        });
        var done = 0;
        try
        {
            SideBySide.Run(parts, part =>
            {
                var asked = new List<DoctorStage>();
                var found = Checkup.Try(part, first.Input, asked);
                // Also of one that is sure: what it was about to look into may have gone.
                if (found.Count > 0 && first.IsRunning
                    && (!part.IsSure || found.Any(diagnosed => diagnosed.Finding.Is(DoctorChecks.DoctorFailed)))
                        && second.Value is { } later)
                {
                    var before = found.Select(Key).ToHashSet();
                    found = [.. Checkup.Try(part, later.Input, []).Where(diagnosed => before.Contains(Key(diagnosed)))];
                }
                lock (_gate)
                {
                    stages.AddRange(asked);
                    var list = part.Name == "own" ? _ofDaemon : _found;
                    var known = list.Select(Key).ToHashSet();
                    list.AddRange(found.Where(one => !known.Contains(Key(one))));
                    progress?.Invoke(++done, parts.Count);
                }
                return true;
            });
        }
        finally
        {
            if (second.IsValueCreated)
                second.Value?.Dispose();
        }
        // The program's own finding has the better words where the daemon sees the same.
        var all = _found.Concat(_ofDaemon.ExceptBy(_found.Select(Key), Key)).Select(one => one.Finding)
            .Select(new RegistrySubjects(first.Node.Snapshot).AddTo).ToList();
        RemoveRepairedPaths(all, started);
        return new Examined([.. parts.Where(part => part.Name != "own").Select(part => part.Name).Distinct(), .. own],
            FindingGroup.Fold(all, first.Node.Name), [.. _found.Where(one => one.Fix is not null)], stages);
    }

    private static (string, string) Key(Diagnosed diagnosed) => Key(diagnosed.Finding);

    private static (string, string) Key(Finding finding) => (finding.Check, finding.Object);

    /// <summary>The summary and the reachability table may still name a path that an operator has just repaired.</summary>
    private void RemoveRepairedPaths(List<Finding> found, long started)
    {
        var self = first.Node.Name;
        while (TimeProvider.System.GetElapsedTime(started) < MaxSummaryLag
            && FindingGroup.Of(found, self).Any(fault => MayLag(fault.Cause)))
        {
            Thread.Sleep(Attempt.Moment / 2);
            if (first.Input.Own() is not { } report)
                return;
            var avoided = found.Exists(one => one.Is(DoctorChecks.BackendAvoided))
                ? AvoidedBackendChecks.Judge(first.Input.LaterStatus(), first.Node.Snapshot)
                : [];
            var still = report.Findings.Select(Key).Concat(avoided.Select(Key)).ToHashSet();
            found.RemoveAll(one => MayLag(one) && !still.Contains(Key(one)));
        }

        bool MayLag(Finding finding) => finding.Is(DoctorChecks.ServicePath) || finding.Is(DoctorChecks.VipSilent)
            || finding.Is(DoctorChecks.BackendAvoided) || new Observation(finding, self).IsCutOffNode;
    }
}
