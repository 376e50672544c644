using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>One fault: the finding that names its cause, and those that follow from it. Pure.</summary>
/// <param name="Effects">Also the cause as other nodes saw it.</param>
internal sealed record FindingGroup(Finding Cause, IReadOnlyList<Finding> Effects)
{
    // What users meet, before what an operator finds behind it.
    private static readonly string[] UsersSide = ["service.", "backend.", "client.", "published.", "vip.", "dns.", "outside."];

    // The object of these is the same thing on whichever node they are found, even if the words differ.
    private static readonly string[] ClusterWide =
    [
        "service.", "backend.", "published.", "node.", "manager.", "health.", "peer.", "registry.majority", "registry.lag", "dns.upstream",
        "clock.skew", "vxlan.path", "vxlan.mtu", "vxlan.loss", "vxlan.checksum", "outside.mtu", "vip.unheld", "vip.unreachable",
        "vip.two-owners", "vip.gateway", "vrrp.foreign",
    ];

    public IEnumerable<Finding> All => Effects.Prepend(Cause);

    /// <summary>The worst of its findings'.</summary>
    public string Severity => All.MinBy(SeverityRank)!.Severity;

    /// <summary>Groups findings by <see cref="Causes"/>: errors first, and of these what users meet.</summary>
    /// <param name="self">The node that has made the findings that name none.</param>
    public static IReadOnlyList<FindingGroup> Of(IEnumerable<Finding> findings, string self)
    {
        // Of equals, the earlier one becomes the cause. A node knows most about itself.
        var all = findings.Select(finding => new Observation(finding with { Cause = null }, finding.FoundOn ?? self))
            .OrderBy(one => SeverityRank(one.Finding)).ThenBy(one => UserRank(one.Finding))
            .ThenBy(one => one.Nodes.Count > 0 && !one.Nodes.Contains(one.Observer)).ToList();
        var ranked = all.OrderBy(one => one.IsCutOffNode).ThenBy(Causes.Rank).ToList();
        var (needs, breaks) = (all.ToDictionary(one => one, Causes.Needs), all.ToDictionary(one => one, Causes.Breaks));
        var causeOf = new Dictionary<Observation, Observation>();
        Explain(ranked, (cause, effect) => breaks[cause].Exists(broken => needs[effect].Exists(broken.Supports)));
        foreach (var alike in all.GroupBy(one => one.Finding.Check))
            Explain([.. alike], IsSameFault);
        var effectsOf = all.Where(causeOf.ContainsKey).ToLookup(Root);
        return
        [
            .. all.Where(one => !causeOf.ContainsKey(one)).Select(root => new FindingGroup(root.Finding,
                    [.. effectsOf[root].Select(one => one.Finding with { Cause = root.Finding.ToReference() })]))
                .OrderBy(group => group.All.Min(SeverityRank)).ThenBy(group => group.All.Min(UserRank)),
        ];

        Observation Root(Observation one)
        {
            while (causeOf.TryGetValue(one, out var cause))
                one = cause;
            return one;
        }

        // From the end, so that of two which explain each other, the later one becomes the effect.
        void Explain(List<Observation> candidates, Func<Observation, Observation, bool> explains)
        {
            foreach (var effect in Enumerable.Reverse(candidates).Where(one => !causeOf.ContainsKey(one)))
            {
                if (candidates.Find(cause => explains(cause, effect) && Root(cause) != effect) is { } found)
                    causeOf[effect] = found;
            }
        }
    }

    /// <summary>All findings as a report lists them: each cause, followed by its effects.</summary>
    public static IReadOnlyList<Finding> Fold(IEnumerable<Finding> findings, string self) =>
        [.. Of(findings, self).SelectMany(group => group.All)];

    /// <summary>Of two findings of one check. A host's fault is found for each network or address, and one remedy ends them all.</summary>
    private static bool IsSameFault(Observation one, Observation other) => one.Observer == other.Observer
        ? one.Finding.Remedy is { } remedy && remedy == other.Finding.Remedy && !one.Names(Subjects.Service).Any()
        : one.Finding.Object == other.Finding.Object
            && (ClusterWide.Any(start => one.Finding.Check.StartsWith(start, StringComparison.Ordinal))
                || (one.Finding.Message, one.Finding.Remedy) == (other.Finding.Message, other.Finding.Remedy));

    private static int SeverityRank(Finding finding) => finding.Severity switch
    {
        Contracts.Severity.Error => 0,
        Contracts.Severity.Warning => 1,
        _ => 2,
    };

    private static int UserRank(Finding finding) =>
        Array.FindIndex(UsersSide, start => finding.Check.StartsWith(start, StringComparison.Ordinal)) is >= 0 and var rank
            ? rank
            : UsersSide.Length;
}
