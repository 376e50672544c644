using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>Composes what <c>overlaynet status</c> shows.</summary>
internal static class StatusBuilder
{
    /// <param name="lags">What the managers know of the nodes; null on a worker.</param>
    public static StatusReport Build(NodeAgent agent, IReadOnlyList<NodeLag>? lags, IReadOnlyList<PartStatus> parts)
    {
        var snapshot = agent.Follower.Current;
        var applied = agent.Reconciler.AppliedRevision;
        var since = agent.Follower.SinceContact;
        var pending = agent.Journal.Pending.ToLookup(entry => entry.Edit.IsRemoval, entry => entry.Id);
        var paths = (agent.Plane.Vip?.Paths ?? []).ToLookup(path => path.ServiceId);
        return new StatusReport
        {
            Daemon = "running",
            Pid = Environment.ProcessId,
            Version = Protocol.Release,
            ClusterId = agent.Membership.ClusterId,
            NodeId = agent.Membership.NodeId,
            NodeName = agent.Membership.NodeName,
            Underlay = HostFacts.Underlay(agent.Membership.HostAddress, agent.Membership.Address),
            Role = agent.Membership.Role,
            Witness = agent.IsWitness,
            RegistryRevision = snapshot.Revision,
            AppliedRevision = applied,
            ComparedRevision = agent.Reconciler.ComparedRevision,
            ManagersReachable = since < SummaryView.ManagerTimeout,
            SecondsSinceManager = since?.TotalSeconds,
            Managers = snapshot.Managers.Select(node => HostPort.Format(node.Address, node.ApiPort)).ToList() is { Count: > 0 } managers
                ? managers
                : agent.Membership.Managers,
            ClockSkewMs = agent.Heartbeat.ClockSkewMs,
            Parts = parts,
            Health = SummaryView.Of(agent.Follower),
            Nodes = lags ?? [.. snapshot.Nodes.Values.OrderBy(node => node.Name, StringComparer.Ordinal).Select(node => new NodeLag
            {
                Name = node.Name,
                State = node.State,
                Role = node.Role,
                Witness = node.Witness,
                Address = node.Address,
                AppliedRevision = node.Id == agent.Membership.NodeId ? applied : 0,
                Lag = node.Id == agent.Membership.NodeId ? snapshot.Revision - applied : 0,
            })],
            Networks = [.. snapshot.Networks.Values.OrderBy(network => network.Name, StringComparer.Ordinal)
                .Select(network => OfNetwork(agent, snapshot, network))],
            Services = [.. snapshot.Services.Values.OrderBy(service => service.Name, StringComparer.Ordinal)
                .Select(service => OfService(snapshot, service, agent.PeerProber.Routes, paths[service.Id].FirstOrDefault()))],
            PendingRemovals = pending.Contains(true) ? [.. pending[true]] : null,
            Missing = [.. agent.Features.Where(feature => !feature.Present).Select(feature => $"{feature.Name}: {feature.Otherwise}")],
        };
    }

    /// <param name="runtimes">Null for a container runtime that is not in use.</param>
    public static IReadOnlyList<PartStatus> Parts(NodeAgent agent, IEnumerable<PartStatus?> runtimes,
        IReadOnlyList<ListenerFailure> listeners, RecoveryFindings recovery)
    {
        var (snapshot, applied) = (agent.Follower.Current, agent.Reconciler.AppliedRevision);
        var reachable = agent.Follower.SinceContact < SummaryView.ManagerTimeout;
        var pending = agent.Journal.Pending.ToLookup(entry => entry.Edit.IsRemoval);
        return
        [
            .. agent.Plane.Parts.Select(part => part.Name == "dns" ? UpstreamFindings.Apply(part, agent.Dns.Outages, snapshot) : part),
            VipExplainer.Part(agent),
            new PartStatus
            {
                Name = "agent",
                Revision = applied,
                Ok = reachable && !agent.Follower.Stale && pending.Count == 0,
                LastError = !reachable
                    ? $"{agent.Heartbeat.Trouble ?? "managers unreachable"}; using cached cluster state" +
                    (agent.Heartbeat.IsNodeRemoved ? "" : $"; {Doctor.MovedManagers}")
                    : agent.Follower.Stale ? "the managers have lost quorum; this node's cluster state may be out of date" : null,
                Detail = $"{pending[true].Count()} endpoint removals pending, " +
                    (pending.Contains(false) ? $"{pending[false].Count()} endpoints waiting for a manager, " : "") +
                    $"heartbeat delay {agent.Heartbeat.LatenessMs:0.0} ms (max {agent.Heartbeat.WorstLatenessMs:0} ms)",
            },
            .. IdentityFindings.Part(agent, applied),
            .. recovery.Parts(),
            .. DiskAndClock.Part(agent.Events.StateDirectory),
            .. TunnelFindings.Part(agent, applied),
            .. PeerFindings.Parts(agent, applied),
            LoopHealth.Part(applied),
            .. runtimes.OfType<PartStatus>(),
            .. listeners.Select(failure => failure.Part with { Revision = applied }),
            .. DamagedFiles.Parts(agent.Events.StateDirectory),
        ];
    }

    private static NetworkStatus OfNetwork(NodeAgent agent, Snapshot snapshot, Network network)
    {
        var netns = ObjectNames.Netns(agent.Membership.NodeId, network);
        var endpoints = snapshot.EndpointsOf(network).Where(endpoint => endpoint.Kind == EndpointKind.Container).ToList();
        var local = endpoints.Count(endpoint => endpoint.NodeId == agent.Membership.NodeId);
        return new NetworkStatus
        {
            Name = network.Name,
            Vni = network.Vni,
            Subnets = string.Join(", ", new[] { network.Subnet4?.ToString(), network.Subnet6?.ToString() }.OfType<string>()),
            Present = NamedNamespaces.Exists(netns),
            Netns = netns,
            LocalEndpoints = local,
            RemoteEndpoints = endpoints.Count - local,
        };
    }

    internal static ServiceStatus OfService(Snapshot snapshot, Service service, IPeerRoutes routes, ServicePath? path) =>
        snapshot.BackendsOf(service, routes).ToStatus(snapshot.Networks.GetValueOrDefault(service.NetworkId)) with
        {
            Balancer = path is null ? "-" : string.Join("+", path.Balancers),
            Why = path?.Reason ?? (service.EndpointMode == EndpointMode.Dnsrr
                ? "DNS round robin: the name resolves to the backends"
                : "this node has no endpoint on the network"),
        };
}
