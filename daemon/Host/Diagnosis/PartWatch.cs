using OverlayNet.Contracts;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>
/// Tells the health summary which parts <c>status</c> keeps showing as FAILED. Reading them touches the disk, which a heartbeat must
/// never wait for, so they are sampled here.
/// </summary>
internal sealed class PartWatch(Func<IReadOnlyList<PartStatus>> read, Action<IReadOnlyList<string>> report)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(5), PeriodWhileFailed = TimeSpan.FromSeconds(2);

    private List<string> _failed = [];

    public Loop Loop => new("part watch", () =>
    {
        Sample();
        return _failed.Count > 0 ? PeriodWhileFailed : Period;
    });

    /// <remarks>The part "agent" is the connection to the managers, who see that for themselves.</remarks>
    internal void Sample()
    {
        var before = _failed;
        _failed = [.. from part in read() where part.HasFailed() && part.Name != "agent" select part.Name];
        report([.. _failed.Intersect(before)]);
    }
}
