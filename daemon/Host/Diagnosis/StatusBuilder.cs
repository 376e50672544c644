using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Reachability;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>Composes what <c>overlaynet status</c> shows.</summary>
internal sealed class StatusBuilder(
    NodeContext local, Heartbeat heartbeat, Reconciler reconciler, DataPlane plane, EndpointJournal journal, PeerProber prober,
    ReachabilityStore reachability, IReadOnlyList<KernelFeature> features)
{
    /// <param name="lags">What the managers know of the nodes; null on a worker.</param>
    public StatusReport Build(IReadOnlyList<NodeLag>? lags, IReadOnlyList<PartStatus> parts)
    {
        var snapshot = local.Follower.Current;
        var applied = reconciler.AppliedRevision;
        var since = local.Follower.SinceContact;
        var pending = journal.Pending.ToLookup(entry => entry.Edit.IsRemoval, entry => entry.Id);
        var paths = (plane.Vip?.Paths ?? []).ToLookup(path => path.ServiceId);
        return new StatusReport
        {
            Daemon = "running",
            Pid = Environment.ProcessId,
            Version = Protocol.Release,
            ClusterId = local.Membership.ClusterId,
            NodeId = local.Membership.NodeId,
            NodeName = local.Membership.NodeName,
            Underlay = HostFacts.Underlay(local.Membership.HostAddress, local.Membership.Address),
            Role = local.Membership.Role,
            Witness = local.IsWitness,
            RegistryRevision = snapshot.Revision,
            AppliedRevision = applied,
            ComparedRevision = reconciler.ComparedRevision,
            ManagersReachable = since < SummaryView.ManagerTimeout,
            SecondsSinceManager = since?.TotalSeconds,
            Managers = snapshot.Managers.Select(node => HostPort.Format(node.Address, node.ApiPort)).ToList() is { Count: > 0 } managers
                ? managers
                : local.Membership.Managers,
            ClockSkewMs = heartbeat.ClockSkewMs,
            Parts = parts,
            Health = SummaryView.Of(local.Follower),
            Nodes = lags ?? [.. snapshot.Nodes.Values.OrderBy(node => node.Name, StringComparer.Ordinal).Select(node => new NodeLag
            {
                Name = node.Name,
                State = node.State,
                Role = node.Role,
                Witness = node.Witness,
                Address = node.Address,
                AppliedRevision = node.Id == local.Membership.NodeId ? applied : 0,
                Lag = node.Id == local.Membership.NodeId ? snapshot.Revision - applied : 0,
            })],
            Networks = [.. snapshot.Networks.Values.OrderBy(network => network.Name, StringComparer.Ordinal)
                .Select(network => OfNetwork(snapshot, network))],
            Services = [.. snapshot.Services.Values.OrderBy(service => service.Name, StringComparer.Ordinal)
                .Select(service => OfService(snapshot, service, prober.Routes, paths[service.Id].FirstOrDefault()))],
            PendingRemovals = pending.Contains(true) ? [.. pending[true]] : null,
            BrokenPaths = reachability.Table.Describe(snapshot) is [_, ..] broken ? broken : null,
            OverriddenBackends = reachability.Table.OverriddenBackends() is [_, ..] overridden ? overridden : null,
            Missing = [.. features.Where(feature => !feature.Present).Select(feature => $"{feature.Name}: {feature.Otherwise}")],
        };
    }

    private NetworkStatus OfNetwork(Snapshot snapshot, Network network)
    {
        var netns = ObjectNames.Netns(local.Membership.NodeId, network);
        var endpoints = snapshot.EndpointsOf(network).Where(endpoint => endpoint.Kind == EndpointKind.Container).ToList();
        var own = endpoints.Count(endpoint => endpoint.NodeId == local.Membership.NodeId);
        return new NetworkStatus
        {
            Name = network.Name,
            Vni = network.Vni,
            Subnets = string.Join(", ", new[] { network.Subnet4?.ToString(), network.Subnet6?.ToString() }.OfType<string>()),
            Present = NamedNamespaces.Exists(netns),
            Netns = netns,
            LocalEndpoints = own,
            RemoteEndpoints = endpoints.Count - own,
        };
    }

    internal static ServiceStatus OfService(Snapshot snapshot, Service service, IPeerRoutes routes, ServicePath? path) =>
        snapshot.BackendsOf(service, routes).ToStatus(snapshot.Networks.GetValueOrDefault(service.NetworkId)) with
        {
            Balancer = path is null ? "-" : string.Join("+", path.Balancers),
            Why = path?.Reason ?? (service.EndpointMode == EndpointMode.Dnsrr
                ? "DNS round robin: the name resolves to the backends"
                : "this node has no endpoint on the network"),
            Schedulers = EffectiveSchedulers.Describe(service, snapshot.VipsForwardingTo(service.Id).Any(),
                path?.Balancers.Contains(BalancerNames.Ipvs) == false ? null : []) is var schedulers && schedulers != service.Scheduler
                ? schedulers
                : null,
        };
}
