using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Filters;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>What rules know besides the packets.</summary>
/// <param name="Cluster">Null: there is no cluster.</param>
/// <param name="Filter">The user's, which may hide packets.</param>
internal sealed record RuleContext(ClusterHistory? Cluster, CaptureFilter? Filter, int VxlanPort)
{
    public FindingLog Log { get; } = new();

    /// <summary>The rules have seen every packet up to this time. The sources may have read further.</summary>
    public long AnalysedUntilNs { get; set; }

    /// <summary>Whether a packet at that point would still have been seen at that time.</summary>
    public bool Covers(CaptureInterface point, long timeNs) => CoveredUntilNs(point, timeNs) >= timeNs;

    /// <summary>It includes the later files of a series, until that is enough.</summary>
    public long CoveredUntilNs(CaptureInterface point, long enoughNs = long.MaxValue)
    {
        var untilNs = point.CoveredUntilNs;
        for (var file = point.Origin.Next; untilNs < enoughNs && file?.FirstNs == untilNs && !file.HasDrops; file = file.Next)
            untilNs = file.LastNs;
        return Math.Min(AnalysedUntilNs, untilNs);
    }
}

/// <summary>One kind of fault that packets show. It sees every packet in time order, and its memory is bounded.</summary>
internal abstract class FindingRule(RuleContext context)
{
    /// <summary>Two sightings of a packet that are closer than this are copies. No timer repeats a packet sooner.</summary>
    protected const long MinRepeatNs = 150_000_000;

    protected const string FilterHidesReplies = "the filter hides the replies";
    protected const string KernelDropped = "the kernel dropped packets from the capture";
    protected const string MayLackReplies = "the capture may not include this server's replies";

    protected RuleContext Context => context;

    protected FindingLog Log => context.Log;

    /// <summary>It has had to forget connections or addresses.</summary>
    public virtual bool HasOverflowed => false;

    public abstract void See(in CapturedPacket captured);

    /// <summary>Reports what only the end of the capture shows, such as a reply that never came.</summary>
    public virtual void End()
    {
    }
}
