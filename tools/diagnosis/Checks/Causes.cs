using OverlayNet.Contracts;
using static OverlayNet.Contracts.DoctorChecks;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>What the findings of some checks depend on, and what they show to be broken.</summary>
internal sealed record Dependency(params DoctorCheck[] Checks)
{
    /// <summary>If one of these is broken, the finding is to be expected.</summary>
    public Func<Observation, IEnumerable<Component>> Needs { get; init; } = _ => [];

    public Func<Observation, IEnumerable<Component>> Breaks { get; init; } = _ => [];
}

/// <summary>
/// A finding is the effect of another one if it needs a <see cref="Component"/> which that one breaks. A check that only sees a symptom
/// both needs and breaks its component, so it is the cause until something explains it. Pure.
/// </summary>
internal static class Causes
{
    private static readonly Component Quorum = new(Layer.Quorum);

    /// <summary>Each check has at most one row. Of findings that explain each other, the one in the earlier row is the cause.</summary>
    public static IReadOnlyList<Dependency> Rows { get; } =
        [.. OfHosts(), .. OfManagers(), .. OfPaths(), .. OfContainers(), .. OfServices(), .. OfVips(), .. OfClients()];

    private static readonly Dictionary<string, int> RowOfCheck =
        Rows.Index().SelectMany(row => row.Item.Checks, (row, check) => (check.Id, row.Index)).ToDictionary();

    public static int Rank(Observation one) => RowOfCheck.GetValueOrDefault(one.Finding.Check, Rows.Count);

    public static List<Component> Needs(Observation one) => [.. Rows.ElementAtOrDefault(Rank(one))?.Needs(one) ?? [], .. Drops(one)];

    public static List<Component> Breaks(Observation one) => [.. Rows.ElementAtOrDefault(Rank(one))?.Breaks(one) ?? [], .. Drops(one)];

    /// <summary>Whether a finding of another node's host explains why overlay traffic between it and this node is lost.</summary>
    public static bool StopsOverlay(Finding theirs, string self) => new Observation(theirs, "") is var one
        && Rank(one) < OfHosts().Length && Breaks(one).Exists(broken => broken.Supports(new(Layer.Overlay, one.Observer, self)));

    /// <summary>Findings are one fault if their probes were dropped in the same place.</summary>
    private static IEnumerable<Component> Drops(Observation one) => one.Of(Subjects.Drop, Layer.Shared);

    private static Component Outside(Observation one) => new(Layer.Underlay, one.Observer, Component.Outside);

    private static Dependency[] OfHosts() =>
    [
        new(HostUnderlay)
        {
            Breaks = one => [one.Own(one.IsAbout(Subjects.Underlay) ? Layer.Underlay : Layer.FullSizePackets), one.Own(Layer.Parts)],
        },
        new(VxlanPort, VxlanClash) { Breaks = one => [one.Own(Layer.VxlanDevice), one.Own(Layer.Overlay)] },
        new(LinkDown, LinkMissing)
        {
            Needs = one => one.If(Subjects.VxlanDevice, one.Own(Layer.VxlanDevice)),
            Breaks = one =>
            [
                one.OfObject(Layer.Link), .. one.If(Subjects.Underlay, one.Own(Layer.Underlay)),
                .. one.If(Subjects.VxlanDevice, one.Own(Layer.Overlay)),
            ],
        },
        new(HostRoute, HostRpFilter) { Needs = one => [Outside(one)], Breaks = one => one.BlamedPaths(Layer.Underlay) },
        new(FirewallVxlan, FirewallTunnel) { Breaks = one => one.Paths(Layer.Overlay) },
        new(FirewallApi) { Needs = one => one.Paths(Layer.Api), Breaks = one => one.Paths(Layer.Api) },
        new(FirewallEtcd) { Needs = one => one.Paths(Layer.Etcd), Breaks = one => [one.Own(Layer.Etcd), .. one.OfNodes(Layer.Etcd)] },
        new(FirewallVrrp) { Breaks = _ => [new(Layer.Vrrp)] },
        new(FirewallDns) { Breaks = one => [one.Own(Layer.Resolver)] },
        new(FirewallPublished) { Breaks = one => [one.Own(Layer.Ingress)] },
        new(HostSysctl, FirewallForward, NatMissing)
        {
            Breaks = one => one.Finding.Severity == Severity.Error ? [one.Own(Layer.Egress), one.Own(Layer.Ingress)] : [],
        },
        new(DaemonAlive, DaemonFrozen, DaemonHung) { Breaks = one => [one.Own(Layer.Daemon), one.Own(Layer.Resolver)] },
        new(StateDisk, StateSlowDisk) { Breaks = one => [one.Own(Layer.Parts), one.Own(Layer.Store)] },
        new(ClockSkew) { Breaks = one => [one.OfObject(Layer.Clock)] },
        new(DaemonListeners, DaemonLoops, DockerPlugin) { Breaks = one => [one.Own(Layer.Parts)] },
    ];

    private static Dependency[] OfManagers() =>
    [
        new(CertificateExpired, DoctorChecks.CertificateAuthority, ClockCertificate, IdentityRemoved, IdentityUnadmitted,
            RecoveryUnadmitted)
        {
            Needs = one => [new(Layer.Clock, one.Nodes.FirstOrDefault(one.Observer))],
            Breaks = one => from node in one.Nodes.DefaultIfEmpty(one.Observer)
                            from layer in new[] { Layer.Api, Layer.Etcd, Layer.Registry }
                            select new Component(layer, node),
        },
        // The lost majority stands for the managers that are missing, and only this manager's remedy knows how to go on without them.
        new(StoreUnavailable)
        {
            Needs = one => [.. one.Paths(Layer.Etcd), one.Own(Layer.Store)],
            Breaks = one => [one.Own(Layer.Store), one.Own(Layer.Registry)],
        },
        new(RegistryMajority)
        {
            Needs = one =>
            [
                .. one.OfNodes(Layer.Store),
                .. from node in one.Nodes from peer in one.Nodes where node != peer select new Component(Layer.Etcd, node, peer),
            ],
            Breaks = one => [Quorum, .. one.Of(Subjects.Vip, Layer.Vip)],
        },
        new(ApiPath) { Needs = one => [.. one.Paths(Layer.Api), Quorum], Breaks = one => one.Paths(Layer.Api) },
        new(NodeSilent)
        {
            Needs = one => [.. one.OfNodes(Layer.Daemon), .. one.AnyPaths(Layer.Api), .. one.If(Subjects.Managers, Quorum)],
            Breaks = one => one.OfNodes(Layer.Daemon),
        },
        new(StoreManager, ManagerDown)
        {
            Needs = one => [.. one.OfNodes(Layer.Daemon), .. one.OfNodes(Layer.Store), .. one.AnyPaths(Layer.Etcd), Quorum],
            Breaks = one => [.. one.OfNodes(Layer.Store), .. one.OfNodes(Layer.Parts)],
        },
        new(DoctorChecks.NodeLag)
        {
            Needs = one => [.. one.OfNodes(Layer.Daemon), .. one.AnyPaths(Layer.Api), .. one.OfNodes(Layer.Registry)],
        },
        new(RegistryLag)
        {
            Needs = one => one.IsAbout(Subjects.Managers)
                ? [.. one.Paths(Layer.Api), .. one.OfNodes(Layer.Daemon), one.Own(Layer.Registry)]
                : [one.Own(Layer.VxlanDevice)],
            Breaks = one => [one.Own(one.IsAbout(Subjects.Managers) ? Layer.Registry : Layer.Parts)],
        },
        new(WithdrawalsPending, EndpointsPending)
        {
            Needs = one => [one.Own(Layer.Registry)],
            Breaks = one => [one.Own(Layer.Parts), .. one.Of(Subjects.Endpoint, Layer.Link)],
        },
        new(DoctorSkipped) { Needs = one => [one.Own(Layer.Daemon), .. one.OfNodes(Layer.Daemon), .. one.Paths(Layer.Api)] },
    ];

    private static Dependency[] OfPaths() =>
    [
        // A probe has better evidence than the summary, but only the summary knows that a node's broken paths are one fault.
        new(VxlanPath, VxlanLoss, VxlanChecksum)
        {
            Needs = one => one.IsCutOffNode ? one.AnyPaths(Layer.FullSizePackets) :
            [
                .. one.Paths(Layer.Overlay), .. one.If(Subjects.HostUnreachable, one.OfNodes(Layer.Daemon)),
                .. one.If(Subjects.Managers, Quorum),
            ],
            Breaks = one => one.IsCutOffNode ? one.OfNodes(Layer.Overlay)
                : one.BlamedPaths(one.IsAbout(Subjects.HostUnreachable) ? Layer.Underlay : Layer.Overlay),
        },
        new(VxlanMtu) { Needs = one => one.Paths(Layer.FullSizePackets), Breaks = one => one.BlamedPaths(Layer.FullSizePackets) },
        new(TunnelPeerSilent)
        {
            Needs = one => [.. one.Paths(Layer.Overlay), .. one.OfNodes(Layer.Daemon)],
            Breaks = one => [one.Own(Layer.Parts)],
        },
        new(BackendAvoided)
        {
            Needs = one => [.. one.Paths(Layer.FullSizePackets), .. one.OfNodes(Layer.Daemon), .. External(one)],
            Breaks = one => one.Paths(Layer.FullSizePackets),
        },
        new(DoctorChecks.ServicePath)
        {
            Needs = _ => [new(Layer.FullSizePackets)],
            Breaks = one => [.. one.Of(Subjects.Service, Layer.Service), .. one.Of(Subjects.Vip, Layer.Vip)],
        },
        new(OutsideLost, OutsideMtu) { Needs = one => [Outside(one), one.Own(Layer.Egress)], Breaks = one => [one.Own(Layer.Egress)] },
        new(DnsUpstream, DnsLoop) { Needs = one => [Outside(one)], Breaks = one => [one.Own(Layer.Upstream), one.Own(Layer.Parts)] },
        new(DnsNoUpstream) { Needs = one => [Outside(one), one.Own(Layer.Upstream)], Breaks = one => [one.Own(Layer.Parts)] },
        new(NodeDegraded)
        {
            Needs = one => [.. one.OfNodes(Layer.Parts), .. one.Of(Subjects.Reason, Layer.Shared)],
            Breaks = one => one.Of(Subjects.Reason, Layer.Shared),
        },
    ];

    private static Dependency[] OfContainers() =>
    [
        new(FdbMissing, FdbWrongVtep, NeighbourMissing, NeighbourWrong, LinkUnplugged) { Breaks = one => [one.OfObject(Layer.Link)] },
        new(AddressDuplicate) { Breaks = one => one.Of(Subjects.Endpoint, Layer.Link) },
        new(EndpointGhost, AddressMissing, EndpointRoute)
        {
            Needs = one => [one.OfObject(Layer.Link)],
            Breaks = one => [one.OfObject(Layer.Link)],
        },
        new(DesiredStateOverlay) { Needs = one => [one.Own(Layer.VxlanDevice)] },
        new(DnsRedirect) { Breaks = one => [one.OfObject(Layer.Lookup)] },
    ];

    private static Dependency[] OfServices() =>
    [
        new(DoctorChecks.ServiceRestarting, DoctorChecks.ServicePlacement) { Breaks = one => [one.OfObject(Layer.Pool)] },
        new(BackendRefused, BackendStuck, BackendUnresponsive) { Breaks = BrokenBackend },
        new(BackendSilent)
        {
            Needs = one => [one.OfObject(Layer.Link), .. one.Paths(Layer.Overlay), .. External(one)],
            Breaks = BrokenBackend,
        },
        new(ServiceDown) { Needs = FailingBackends, Breaks = one => [one.OfObject(Layer.Pool)] },
        new(DoctorChecks.ServiceBackend, DoctorChecks.ServiceReplicas, HealthUnknown) { Needs = FailingBackends },
        new(PublishedPort)
        {
            Needs = one =>
            [
                .. one.OfNodes(Layer.Ingress), .. one.OfNodes(Layer.Daemon), .. one.AnyPaths(Layer.Overlay),
                .. one.Of(Subjects.Service, Layer.Service),
            ],
        },
        new(PublishedFiltered) { Needs = one => [.. one.Paths(Layer.Underlay), .. one.OfNodes(Layer.Daemon)] },
    ];

    private static Dependency[] OfVips() =>
    [
        // In a split brain, the other machine is a node, and must not have the address taken from it.
        new(VipTwoOwners)
        {
            Needs = one => one.IsAbout(Subjects.SplitBrain) ? [new(Layer.Vrrp)] : [new(Layer.Vrrp), one.OfObject(Layer.SoleOwner)],
            Breaks = one => [one.OfObject(one.IsAbout(Subjects.SplitBrain) ? Layer.SoleOwner : Layer.Vip)],
        },
        new(HostAddressConflict)
        {
            Needs = one => one.Of(Subjects.Vip, Layer.SoleOwner),
            Breaks = one => one.Of(Subjects.Vip, Layer.SoleOwner).DefaultIfEmpty(one.Own(Layer.Underlay)),
        },
        new(VipRefused) { Breaks = one => [one.OfObject(Layer.Members), one.Own(Layer.Parts)] },
        new(VipMissing, VipTakeover) { Breaks = one => [one.OfObject(Layer.Vip)] },
        new(VipUnheld) { Needs = one => [.. Members(one), Quorum], Breaks = one => [one.OfObject(Layer.Vip)] },
        new(VipNoStandby, VipUntested) { Needs = Members },
        new(VipUnreachable)
        {
            Needs = one => [one.OfObject(Layer.Vip), one.Own(Layer.Registry), .. Members(one), .. one.Of(Subjects.Service, Layer.Service)],
            Breaks = one => [one.OfObject(Layer.Vip)],
        },
        new(VipSilent) { Needs = one => [one.OfObject(Layer.Vip), new(Layer.Vrrp), .. one.Paths(Layer.Underlay)] },
        new(VipGateway) { Needs = one => [one.OfObject(Layer.Vip)] },
        new(VipService) { Needs = one => one.Of(Subjects.Service, Layer.Service) },
    ];

    private static Dependency[] OfClients() =>
    [
        // A daemon that does not run leaves the kernel as it last wanted it.
        new(BalancerServers) { Needs = one => [one.Own(Layer.Daemon)], Breaks = one => [one.Own(Layer.Balancer)] },
        new(BalancerTable, BalancerElement, BalancerIpvs) { Breaks = one => [one.Own(Layer.Balancer)] },
        new(DnsSilent, DnsServfail) { Needs = one => [one.Own(Layer.Resolver)], Breaks = one => [one.Own(Layer.Resolver)] },
        new(EndpointLookup) { Needs = one => [one.OfObject(Layer.Lookup), one.Own(Layer.Resolver)] },
        new(ClientConnect) { Needs = one => [one.OfObject(Layer.Link), one.Own(Layer.Balancer), one.Own(Layer.Overlay)] },
    ];

    private static IEnumerable<Component> External(Observation one) => one.If(Subjects.External, one.Own(Layer.Egress), Outside(one));

    private static IEnumerable<Component> BrokenBackend(Observation one) =>
        [.. one.Of(Subjects.Endpoint, Layer.Backend), .. one.Of(Subjects.Service, Layer.Service)];

    private static IEnumerable<Component> FailingBackends(Observation one) =>
    [
        one.OfObject(Layer.Pool), .. one.Of(Subjects.Endpoint, Layer.Backend), .. one.OfNodes(Layer.Daemon),
        .. one.AnyPaths(Layer.Overlay), .. External(one),
    ];

    /// <summary>A fenced floating VIP's members also need the managers' API, for its lease.</summary>
    private static IEnumerable<Component> Members(Observation one) =>
        [one.OfObject(Layer.Members), .. one.OfNodes(Layer.Daemon), .. one.AnyPaths(Layer.Api)];
}
