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
        "clock.skew", "vxlan.path", "outside.mtu", "vip.unheld", "vip.unreachable", "vip.two-owners", "vrrp.foreign",
    ];

    public IEnumerable<Finding> All => Effects.Prepend(Cause);

    /// <summary>The worst of its findings'.</summary>
    public string Severity => All.MinBy(SeverityRank)!.Severity;

    /// <summary>Groups findings by <see cref="Causes.Rules"/>: errors first, and of these what users meet.</summary>
    /// <param name="self">The node that has made the findings that name none.</param>
    public static IReadOnlyList<FindingGroup> Of(IEnumerable<Finding> findings, string self)
    {
        // Of equals, the earlier one becomes the cause. A node knows most about itself.
        var all = findings.Select(finding => new Observation(finding with { Cause = null }, finding.FoundOn ?? self))
            .OrderBy(one => SeverityRank(one.Finding)).ThenBy(one => UserRank(one.Finding))
            .ThenBy(one => one.Nodes.Count > 0 && !one.WasFoundOnNodeOf(one)).ToList();
        var causeOf = new Dictionary<Observation, Observation>();
        foreach (var rule in Causes.Rules)
            Explain(all.FindAll(one => rule.Effects.Any(one.Finding.Is)), all.FindAll(one => rule.Causes.Any(one.Finding.Is)), rule.Holds);
        foreach (var same in all.GroupBy(one => (one.Finding.Check, one.Finding.Object)))
            Explain([.. same], [.. same], IsSameFault);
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

        void Explain(List<Observation> effects, List<Observation> causes, Func<Observation, Observation, bool> holds)
        {
            foreach (var effect in Enumerable.Reverse(effects).Where(one => !causeOf.ContainsKey(one)))
            {
                if (causes.Find(cause => holds(cause, effect) && Root(cause) != effect) is { } found)
                    causeOf[effect] = found;
            }
        }
    }

    /// <summary>All findings as a report lists them: each cause, followed by its effects.</summary>
    public static IReadOnlyList<Finding> Fold(IEnumerable<Finding> findings, string self) =>
        [.. Of(findings, self).SelectMany(group => group.All)];

    /// <summary>Of two findings with the same check and object.</summary>
    private static bool IsSameFault(Observation one, Observation other) => !one.HasSameObserver(other)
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
