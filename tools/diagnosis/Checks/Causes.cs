using OverlayNet.Contracts;
using static OverlayNet.Contracts.DoctorChecks;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>A finding of one of the <paramref name="Effects"/> follows from one of the <paramref name="Causes"/>.</summary>
/// <param name="Holds">Gets the cause and the effect, and says whether they are related.</param>
internal sealed record CauseRule(DoctorCheck[] Effects, DoctorCheck[] Causes, Func<Observation, Observation, bool> Holds);

/// <summary>Which finding explains which. Pure.</summary>
internal static class Causes
{
    private static readonly DoctorCheck[] PathBlockers = [FirewallVxlan, FirewallTunnel, HostRpFilter, HostRoute];
    private static readonly DoctorCheck[] PathFaults = [VxlanPath, VxlanMtu, VxlanLoss, VxlanChecksum];
    private static readonly DoctorCheck[] DaemonFaults = [DaemonAlive, DaemonFrozen, DaemonHung];
    private static readonly DoctorCheck[] UpstreamFaults = [DnsUpstream, DnsNoUpstream, DnsLoop];
    private static readonly DoctorCheck[] BackendFaults = [BackendRefused, BackendSilent, BackendStuck, BackendUnresponsive];
    private static readonly DoctorCheck[] ServiceFaults = [ServiceDown, DoctorChecks.ServiceBackend];
    private static readonly DoctorCheck[] BalancerFaults = [BalancerTable, BalancerElement, BalancerServers, BalancerIpvs];
    private static readonly DoctorCheck[] MembershipFaults =
        [CertificateExpired, DoctorChecks.CertificateAuthority, ClockCertificate, IdentityRemoved, IdentityUnadmitted, RecoveryUnadmitted];

    /// <summary>A finding gets the cause of the first rule that holds for it, so the more specific rules come first.</summary>
    public static IReadOnlyList<CauseRule> Rules { get; } = [.. OfHosts(), .. OfPaths(), .. OfServices(), .. OfVips(), .. OfClients()];

    /// <summary>Whether a finding of another node's host explains why overlay traffic between it and this node is lost.</summary>
    public static bool StopsOverlay(Finding theirs, string self) => theirs.Is(HostUnderlay) || theirs.Is(VxlanClash) || theirs.Is(VxlanPort)
        || (PathBlockers.Any(theirs.Is) && theirs.About?.Contains(Subjects.Node(self)) == true);

    private static CauseRule[] OfHosts() =>
    [
        new([VxlanPath, HostRoute, RegistryLag, NodeSilent, ApiPath, DnsUpstream, PublishedFiltered, VipUnreachable, BackendSilent,
                OutsideLost, RegistryMajority, StoreUnavailable, StoreManager, ManagerDown],
            [LinkDown, HostUnderlay], (cause, effect) => cause.IsAbout(Subjects.Underlay) && Local(cause, effect)),
        new([NodeSilent, DoctorChecks.NodeLag, ApiPath], [FirewallApi, HostRpFilter, HostRoute], SamePath),
        new([NodeSilent, DoctorChecks.NodeLag], [ApiPath], SamePath),
        new([NodeSilent], MembershipFaults, (cause, effect) => SameObject(cause, effect) || cause.WasFoundOnNodeOf(effect)),
        new([DoctorChecks.NodeLag, ManagerDown, TunnelPeerSilent, PublishedFiltered, PublishedPort], [NodeSilent], SameNode),
        new([VxlanPath], [NodeSilent], (cause, effect) => effect.IsAbout(Subjects.HostUnreachable) && SameNode(cause, effect)),
        new([DoctorSkipped], DaemonFaults, Local),
        new([DoctorSkipped], [NodeSilent, FirewallApi, ApiPath, HostRoute], SamePath),
        new([DoctorSkipped], [VxlanPath], (cause, effect) => cause.IsAbout(Subjects.HostUnreachable) && SamePath(cause, effect)),
        new([RegistryMajority, StoreUnavailable, StoreManager, ManagerDown], [FirewallEtcd], Anywhere),
        new([ManagerDown], [StoreManager, StoreUnavailable], SameObject),
        // The lost majority stands for the managers that are missing: its remedy is to start them.
        new([NodeSilent, ManagerDown, VxlanPath], [RegistryMajority], (_, effect) => effect.IsAbout(Subjects.Managers)),
        new([RegistryLag], [FirewallApi, ApiPath, .. MembershipFaults],
            (cause, effect) => effect.IsAbout(Subjects.Managers) && Local(cause, effect)),
        new([RegistryLag], [VxlanPath, NodeSilent],
            (cause, effect) => effect.IsAbout(Subjects.Managers) && cause.IsAbout(Subjects.Managers) && Local(cause, effect)),
        new([WithdrawalsPending, EndpointsPending], [RegistryMajority, RegistryLag],
            (cause, effect) => Local(cause, effect) && (cause.Finding.Is(RegistryMajority) || cause.IsAbout(Subjects.Managers))),
        new([EndpointGhost], [WithdrawalsPending], (cause, effect) => cause.Shares(Subjects.Endpoint, effect)),
        // A daemon that does not run leaves the kernel as it last wanted it.
        new([BalancerServers], DaemonFaults, Local),
        new([DnsNoUpstream], [DnsUpstream, DnsLoop], Local),
        new([NodeDegraded, .. UpstreamFaults],
            [
                .. UpstreamFaults, .. MembershipFaults, RegistryLag, RegistryMajority, TunnelPeerSilent, DaemonListeners, DaemonLoops,
                DockerPlugin, StateDisk, StateSlowDisk, StoreUnavailable, VipRefused, HostUnderlay,
            ],
            (cause, effect) => cause.WasFoundOnNodeOf(effect) && cause.Nodes.All(node => !effect.Nodes.Contains(node))),
        new([NodeDegraded, .. UpstreamFaults], [NodeDegraded, .. UpstreamFaults], (cause, effect) => cause.Shares(Subjects.Reason, effect)),
    ];

    private static CauseRule[] OfPaths() =>
    [
        new([VxlanPath], PathBlockers, SamePath),
        new([VxlanPath], [VxlanPort, VxlanClash], AtEitherEnd),
        new([VxlanPath], [LinkDown, LinkMissing], (cause, effect) => cause.IsAbout(Subjects.VxlanDevice) && AtEitherEnd(cause, effect)),
        new([LinkDown, LinkMissing], [VxlanPort, VxlanClash],
            (cause, effect) => effect.IsAbout(Subjects.VxlanDevice) && Local(cause, effect)),
        // A VXLAN device that cannot come up takes no entries either.
        new([RegistryLag, DesiredStateOverlay], [VxlanPort],
            (cause, effect) => Local(cause, effect) && cause.Shares(Subjects.Network, effect)),
        new([VxlanMtu, VxlanChecksum], [VxlanLoss], SamePath),
        new([VxlanMtu], [HostUnderlay], AtEitherEnd),
        // A probe has better evidence than the summary, but only the summary knows that the node's other broken paths are the same fault.
        new([VxlanPath], [.. PathBlockers, .. PathFaults],
            (cause, effect) => effect.IsCutOffNode && !cause.IsCutOffNode && cause.InvolvesNodeOf(effect)),
        new(PathFaults, [VxlanPath], (cause, effect) => cause.IsCutOffNode && effect.InvolvesNodeOf(cause)),
        new(PathFaults, PathFaults,
            (cause, effect) => cause.Finding.Check == effect.Finding.Check && (SamePath(cause, effect) || SameNode(cause, effect))),
        new([TunnelPeerSilent], [.. PathBlockers, VxlanPath], SamePath),
    ];

    private static CauseRule[] OfServices() =>
    [
        new([BackendSilent], [FdbMissing, FdbWrongVtep, NeighbourMissing, NeighbourWrong, LinkDown, LinkMissing, LinkUnplugged,
            AddressMissing, EndpointGhost, EndpointRoute], SameObject),
        new([BackendSilent], [.. PathBlockers, VxlanPath, VxlanLoss, VxlanChecksum], SamePath),
        new([BackendAvoided], [.. PathBlockers, .. PathFaults, NodeSilent], SamePath),
        new([BackendAvoided], [BackendAvoided], SamePath),
        new([DoctorChecks.ServicePath], [FirewallVxlan, FirewallTunnel, VxlanPort, .. PathFaults], Anywhere),
        new([.. ServiceFaults, HealthUnknown], [NodeSilent, VxlanPath], SameNode),
        new(ServiceFaults, BackendFaults, (cause, effect) => cause.Shares(Subjects.Endpoint, effect)),
        new([DoctorChecks.ServiceBackend], [ServiceDown], SameObject),
        new([PublishedPort], [FirewallPublished], (cause, effect) => cause.WasFoundOnNodeOf(effect)),
        new([PublishedPort], [VxlanPath], (cause, effect) => cause.InvolvesNodeOf(effect)),
        new([PublishedPort], [.. BackendFaults, DoctorChecks.ServicePath, ServiceDown], SameService),
        new([PublishedFiltered], [HostRoute, VxlanPath], (cause, effect) =>
            SameNode(cause, effect) && (cause.Finding.Is(HostRoute) || cause.IsAbout(Subjects.HostUnreachable))),
    ];

    private static CauseRule[] OfVips() =>
    [
        // In a split brain, the other machine is a node, and must not have the address taken from it.
        new([HostAddressConflict], [VipTwoOwners], (cause, effect) => cause.IsAbout(Subjects.SplitBrain) && SameVip(cause, effect)),
        new([VipTwoOwners, VipUnreachable, VipGateway], [HostAddressConflict], SameVip),
        new([VipTwoOwners], [FirewallVrrp], SameObject),
        new([VipSilent], [FirewallVrrp], Anywhere),
        new([VipUnreachable], [VipTwoOwners, VipMissing, VipTakeover, VipUnheld, DoctorChecks.ServicePath], SameObject),
        new([VipSilent, VipGateway], [VipUnreachable, VipTwoOwners], SameObject),
        new([VipUnheld], [RegistryMajority], Anywhere),
        new([VipUnreachable], [RegistryMajority], SameVip),
        new([VipUnheld, VipNoStandby], [VipRefused], SameObject),
        new([VipUnheld, VipNoStandby, VipUntested, VipUnreachable], [NodeSilent], SameNode),
        new([VipUnheld, VipUnreachable], [VxlanPath],
            (cause, effect) => cause.IsAbout(Subjects.HostUnreachable) && SameNode(cause, effect)),
        new([VipService, VipUnreachable], [ServiceDown, .. BackendFaults], SameService),
    ];

    private static CauseRule[] OfClients() =>
    [
        new([DnsSilent], [FirewallDns], Local),
        new([EndpointLookup], [DnsSilent], Local),
        new([EndpointLookup], [EndpointRoute, DnsRedirect, LinkDown, AddressMissing], LocalObject),
        new([ClientConnect], [EndpointRoute, LinkDown, LinkUnplugged], LocalObject),
        new([ClientConnect], [VxlanLoss, .. BalancerFaults], Local),
        new([OutsideLost], [HostSysctl, FirewallForward, NatMissing],
            (cause, effect) => cause.Finding.Severity == Severity.Error && Local(cause, effect)),
        new([OutsideMtu], [OutsideMtu], Local),
        new([FirewallPublished, BackendSilent], [FirewallForward],
            (cause, effect) => Local(cause, effect) && cause.Finding.Remedy == effect.Finding.Remedy),
        // These are found once for each network, address or container, and one remedy ends them all.
        .. new[] { FirewallForward, FirewallPublished, FirewallVrrp, FirewallDns, DnsSilent, DnsServfail, DnsUpstream, OutsideLost }
            .Concat(BalancerFaults).Select(check => new CauseRule([check], [check],
                (cause, effect) => Local(cause, effect) && cause.Finding.Remedy == effect.Finding.Remedy)),
    ];

    private static bool Anywhere(Observation cause, Observation effect) => true;

    private static bool Local(Observation cause, Observation effect) => cause.HasSameObserver(effect);

    private static bool AtEitherEnd(Observation cause, Observation effect) => Local(cause, effect) || cause.WasFoundOnNodeOf(effect);

    private static bool SameObject(Observation cause, Observation effect) => cause.HasSameObject(effect);

    private static bool LocalObject(Observation cause, Observation effect) => Local(cause, effect) && SameObject(cause, effect);

    private static bool SamePath(Observation cause, Observation effect) => cause.SharesPath(effect);

    private static bool SameNode(Observation cause, Observation effect) => cause.Shares(Subjects.Node, effect);

    private static bool SameService(Observation cause, Observation effect) => cause.Shares(Subjects.Service, effect);

    private static bool SameVip(Observation cause, Observation effect) => cause.Shares(Subjects.Vip, effect);
}
