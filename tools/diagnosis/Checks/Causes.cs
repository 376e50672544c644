using OverlayNet.Contracts;
using static OverlayNet.Contracts.DoctorChecks;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis;

/// <summary>Which finding explains another one, and what a person wants to read first. Pure.</summary>
internal static class Causes
{
    // What users meet, before what an operator finds behind it.
    private static readonly string[] UsersSide = ["service.", "backend.", "client.", "published.", "vip.", "dns.", "outside."];

    private static readonly Rule[] Rules =
    [
        new([VxlanPath], [VxlanPort]),
        new([VxlanPath], [FirewallVxlan, FirewallTunnel, HostRpFilter, HostRoute], Relation.SharedSubject),
        new([DoctorChecks.ServicePath], [VxlanPath, VxlanPort, FirewallVxlan, FirewallTunnel]),
        new([ApiPath], [HostRpFilter, HostRoute], Relation.SharedSubject),
        new([VxlanMtu, VxlanChecksum], [VxlanLoss], Relation.SharedSubject),
        new([PublishedFiltered], [NodeSilent, HostRoute], Relation.SharedSubject),
        new([LinkDown, LinkMissing], [VxlanPort], OnlyAbout: Subjects.VxlanDevice),
        // A VXLAN device that cannot come up takes no entries either.
        new([RegistryLag, DesiredStateOverlay], [VxlanPort], Relation.SharedSubject),
        new([RegistryLag], [FirewallApi], OnlyAbout: Subjects.Managers),
        new([NodeSilent, DoctorChecks.NodeLag], [FirewallApi, HostRpFilter, HostRoute], Relation.SharedSubject),
        new([EndpointGhost], [WithdrawalsPending], Relation.SharedSubject),
        new([EndpointLookup], [DnsSilent]),
        new([EndpointLookup], [EndpointRoute, DnsRedirect, LinkDown, AddressMissing], Relation.SameObject),
        new([ClientConnect], [VxlanLoss]),
        new([ClientConnect], [EndpointRoute, LinkDown, LinkUnplugged], Relation.SameObject),
        new([VipSilent], [FirewallVrrp]),
        new([VipSilent], [VipUnreachable], Relation.SameObject),
        new([VipGateway], [VipUnreachable, VipTwoOwners], Relation.SameObject),
        new([OutsideLost], [HostSysctl, FirewallForward, NatMissing], Relation.CauseIsError),
    ];

    private enum Relation
    {
        Any,
        SameObject,
        SharedSubject,
        CauseIsError,
    }

    /// <summary>Without the findings that others explain: errors first, of these what users meet.</summary>
    public static IReadOnlyList<Diagnosed> Order(IReadOnlyList<Diagnosed> found) =>
    [
        .. found.Where(symptom => !RulesFor(symptom.Finding).Any(rule => found.Any(cause => rule.Explains(cause.Finding, symptom.Finding))))
            .OrderBy(diagnosed => diagnosed.Finding.Severity == Severity.Error ? 0 : 1)
            .ThenBy(diagnosed => Rank(diagnosed.Finding)),
    ];

    /// <summary>Whether another finding may explain this one, so that it can be judged only when all are known.</summary>
    public static bool MayBeExplained(Finding finding) => RulesFor(finding).Any();

    /// <summary>Whether a finding of another node's host explains why overlay traffic between it and this node is lost.</summary>
    public static bool StopsOverlay(Finding theirs, string self) => theirs.Is(HostUnderlay) || theirs.Is(VxlanClash)
        || (VxlanPath.Found("", "", null, null).Concerning(Subjects.Node(self)) is var path
            && RulesFor(path).Any(rule => rule.Explains(theirs, path)));

    private static IEnumerable<Rule> RulesFor(Finding symptom) =>
        Rules.Where(rule => rule.Symptoms.Any(symptom.Is) && (rule.OnlyAbout is null || symptom.About?.Contains(rule.OnlyAbout) == true));

    private static int Rank(Finding finding) =>
        Array.FindIndex(UsersSide, start => finding.Check.StartsWith(start, StringComparison.Ordinal)) is >= 0 and var rank
            ? rank
            : UsersSide.Length;

    /// <param name="OnlyAbout">The rule applies only to symptoms with this subject.</param>
    private sealed record Rule(DoctorCheck[] Symptoms, DoctorCheck[] Causes, Relation Relation = Relation.Any, string? OnlyAbout = null)
    {
        public bool Explains(Finding cause, Finding symptom) => Causes.Any(cause.Is) && Relation switch
        {
            Relation.SameObject => cause.Object == symptom.Object,
            Relation.SharedSubject => (cause.About ?? []).Intersect(symptom.About ?? []).Any(),
            Relation.CauseIsError => cause.Severity == Severity.Error,
            _ => true,
        };
    }
}
