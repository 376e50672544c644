using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Flows;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>All rules over one capture.</summary>
internal sealed class FindingRules(RuleContext context)
{
    private readonly FindingRule[] _rules =
    [
        new VrrpRule(context), new NeighbourRule(context), new TunnelRule(context), new SizeRule(context), new HandshakeRule(context),
        new RetransmissionRule(context), new BlackHoleRule(context), new DnsRule(context), new DnsViewRule(context),
        new DamageRule(context),
    ];

    public void See(in CapturedPacket captured)
    {
        context.AnalysedUntilNs = captured.TimeNs;
        foreach (var rule in _rules)
            rule.See(captured);
    }

    /// <summary>What the capture shows; call it once, at its end.</summary>
    /// <param name="endNs">Later packets may have been read but were not analysed.</param>
    public IReadOnlyList<Finding> End(long endNs = long.MaxValue)
    {
        context.AnalysedUntilNs = endNs;
        foreach (var rule in _rules)
            rule.End();
        if (Array.Exists(_rules, rule => rule.HasOverflowed))
            context.Log.Notice(CaptureNotice.Info(CaptureNotice.Limit, "analysis",
                $"it follows the last {Text.Number(RecentTable<int, int>.Capacity)} connections and queries, and there were more"));
        return context.Log.Findings;
    }
}
