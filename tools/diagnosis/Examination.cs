using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis;

/// <summary>What came of an examination, in the order in which a person wants to read it.</summary>
internal sealed record Examined(IReadOnlyList<string> Checked, IReadOnlyList<Diagnosed> Found, IReadOnlyList<DoctorStage> Stages);

/// <summary>
/// Makes all checks of a node side by side. A change that is just being applied is no fault: what a check finds on a node with a
/// running daemon is looked at once more a moment later, by that check alone.
/// </summary>
/// <param name="first">The node as it is read now.</param>
/// <param name="again">Reads it once more; null: it cannot be read any more.</param>
/// <param name="tell">Is told each finding as soon as it is sure; what users meet comes first.</param>
internal sealed class Examination(NodeReading first, Func<NodeReading?> again, Action<Diagnosed>? tell = null)
{
    /// <summary>A repaired path leaves the health summary after the next probe, heartbeat and update of the summary.</summary>
    private static readonly TimeSpan MaxSummaryLag = TimeSpan.FromSeconds(4);

    private readonly object _gate = new();
    private readonly List<Diagnosed> _found = [], _waiting = [];
    private readonly HashSet<(string, string)> _told = [];
    private bool _usersSideIsKnown;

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
        _usersSideIsKnown = parts.All(part => part.Name != "services");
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
                    // The program's own finding has the better words where the daemon sees the same.
                    if (part.Name == "own")
                        _waiting.AddRange(found);
                    else
                        Take(part.Name, found);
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
        _found.AddRange(_waiting.Where(diagnosed => _found.All(known => Key(known) != Key(diagnosed))).DistinctBy(Key));
        var ordered = WithoutRepairedPaths([.. Causes.Order(_found)], started);
        foreach (var diagnosed in ordered)
            Tell(diagnosed);
        return new Examined([.. parts.Where(part => part.Name != "own").Select(part => part.Name).Distinct(), .. own], ordered, stages);
    }

    private static (string, string) Key(Diagnosed diagnosed) => (diagnosed.Finding.Check, diagnosed.Finding.Object);

    /// <summary>The summary may name a path that no probe of this run found broken, because an operator has just repaired it.</summary>
    private List<Diagnosed> WithoutRepairedPaths(List<Diagnosed> found, long started)
    {
        while (found.Exists(IsFromSummary) && TimeProvider.System.GetElapsedTime(started) < MaxSummaryLag)
        {
            Thread.Sleep(Attempt.Moment / 2);
            if (first.Input.Own() is { } report)
                found.RemoveAll(one => IsFromSummary(one) && !report.Findings.Any(still => (still.Check, still.Object) == Key(one)));
        }
        return found;

        static bool IsFromSummary(Diagnosed one) => one.Finding.Is(DoctorChecks.ServicePath) || one.Finding.Is(DoctorChecks.VipSilent);
    }

    private void Take(string part, List<Diagnosed> found)
    {
        _found.AddRange(found.Where(diagnosed => _found.All(known => Key(known) != Key(diagnosed))));
        _usersSideIsKnown |= part == "services";
        if (!_usersSideIsKnown)
            return;
        // What another finding may explain waits for it.
        foreach (var diagnosed in Causes.Order(_found).Where(diagnosed => !Causes.MayBeExplained(diagnosed.Finding)))
            Tell(diagnosed);
    }

    private void Tell(Diagnosed diagnosed)
    {
        if (tell is not null && _told.Add(Key(diagnosed)))
            tell(diagnosed);
    }
}
