using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Agent;

/// <summary>Writes down what it is to apply.</summary>
internal sealed class FakePlane : IDataPlane
{
    private readonly Lock _gate = new();
    private readonly List<(long Revision, IReadOnlySet<string> Suppressed, bool Whole)> _calls = [];

    public IReadOnlyList<(long Revision, IReadOnlySet<string> Suppressed, bool Whole)> Calls
    {
        get
        {
            lock (_gate)
                return [.. _calls];
        }
    }

    /// <summary>The snapshot of the last call.</summary>
    public Snapshot? Last { get; private set; }

    /// <summary>Called for each revision that is applied; may throw, or take its time.</summary>
    public Action<long> Applying { get; set; } = _ => { };

    public ApplyOutcome Apply(PlanInput input, Resync resync)
    {
        var (snapshot, suppressed) = (input.Snapshot, input.Suppressed);
        var whole = resync.Whole || resync.Periodic;
        lock (_gate)
            _calls.Add((snapshot.Revision, suppressed, whole));
        Last = snapshot;
        Applying(snapshot.Revision);
        return new ApplyOutcome { Revision = snapshot.Revision, ComparedRevision = whole ? snapshot.Revision : null };
    }
}
