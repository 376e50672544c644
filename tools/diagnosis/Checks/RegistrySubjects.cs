using System.Net;
using OverlayNet.Contracts;
using static OverlayNet.Contracts.DoctorChecks;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Adds to a finding what its object depends on, so that <see cref="Causes"/> can relate it to the findings about those things. Pure.
/// </summary>
internal sealed class RegistrySubjects(RegistrySnapshot snapshot)
{
    // The checks whose object is a service's name, and those whose object may be a node's.
    private static readonly DoctorCheck[] OfServices =
        [ServiceDown, DoctorChecks.ServiceBackend, DoctorChecks.ServiceReplicas, HealthUnknown];
    private static readonly DoctorCheck[] OfNodes =
        [NodeSilent, TunnelPeerSilent, StoreManager, CertificateExpired, DoctorChecks.CertificateAuthority, RecoveryUnadmitted];

    private readonly Lazy<ILookup<string, ServiceBackends>> _services =
        new(() => ServiceBackends.OfAll(snapshot).ToLookup(backends => backends.Service.Name));

    public Finding AddTo(Finding finding) => finding.Concerning(Of(finding));

    private IEnumerable<string> Of(Finding finding) =>
        OfServices.Any(finding.Is) ? OfService(finding.Object)
        : finding.Check.StartsWith("vip.", StringComparison.Ordinal)
            ? snapshot.Vips.Where(vip => vip.Name == finding.Object).SelectMany(vip => OfVip(finding, vip))
        : finding.Is(HostAddressConflict) && IPAddress.TryParse(finding.Object, out var address)
            ? snapshot.Vips.Where(vip => VipProbes.Of(vip).Any(probe => probe.Destination.Equals(address)))
                .Select(vip => Subjects.Vip(vip.Name))
        : OfNodes.Any(finding.Is) ? snapshot.Nodes.Where(node => node.Name == finding.Object).SelectMany(node => OfNode(finding, node))
        : finding.Is(RegistryMajority) || finding.Is(StoreUnavailable)
            || (finding.Is(RegistryLag) && finding.About?.Contains(Subjects.Managers) == true)
            ? snapshot.Nodes.Where(node => node.Role == NodeRole.Manager).Select(node => Subjects.Node(node.Name))
        : [];

    /// <summary>The failing backends. Their nodes too, unless one of them fails on a node that works: that is a fault of its own.</summary>
    private IEnumerable<string> OfService(string name)
    {
        var failing = _services.Value[name].SelectMany(backends => backends.Own.All)
            .Where(backend => backend.IsCandidate && (backend.IsFailing || IsSilent(backend.Node))).ToList();
        var nodes = failing.TrueForAll(backend => backend.State == EndpointState.Unreachable || IsSilent(backend.Node))
            ? failing.Select(backend => backend.Node).OfType<Node>()
            : [];
        return failing.Select(backend => Subjects.Endpoint(backend.Name)).Concat(nodes.Select(node => Subjects.Node(node.Name)))
            .Concat(failing.Exists(backend => backend.Endpoint.Kind == EndpointKind.External) ? [Subjects.External] : [])
            .Prepend(Subjects.Service(name));
    }

    private IEnumerable<string> OfVip(Finding finding, FloatingVip vip) =>
    [
        Subjects.Vip(vip.Name),
        .. snapshot.Services.IntersectBy(vip.ServiceIds(), service => service.Id).Select(service => Subjects.Service(service.Name)),
        // Whether it answers depends on its holder alone.
        .. (finding.Is(VipUnreachable)
            ? VipOwnership.Of(vip, snapshot.Nodes, snapshot.VipHolders.FirstOrDefault(lease => lease.Set == vip.LeaseSet)).Holders ?? []
            : snapshot.Nodes.Where(node => vip.PriorityOf(node) > 0).Select(node => node.Name)).Select(Subjects.Node),
    ];

    private static IEnumerable<string> OfNode(Finding finding, Node node) => node.Role == NodeRole.Manager && finding.Is(NodeSilent)
        ? [Subjects.Node(node.Name), Subjects.Managers]
        : [Subjects.Node(node.Name)];

    private static bool IsSilent(Node? node) => node is { State: not NodeState.Ready };
}
