using OverlayNet.Contracts;
using OverlayNet.Daemon.Health.Probers;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Health;

/// <summary>From a snapshot and what managers ask for to the checks of one node: one for each endpoint, however many names lead to it.
/// Pure.</summary>
public static class CheckPlan
{
    /// <param name="allExternals">Also the external backends that other nodes check for the managers, if clients here may use them.</param>
    public static IReadOnlyDictionary<string, PlannedCheck> Of(Snapshot snapshot, string nodeId, IReadOnlyList<ProbeTask> tasks,
        bool allExternals = false)
    {
        var checks = new Dictionary<string, PlannedCheck>();
        if (!snapshot.Nodes.ContainsKey(nodeId))
            return checks;
        foreach (var backend in snapshot.BackendsOn(nodeId))
        {
            if (backend.Runtime == RuntimeState.Paused)
                continue;
            // Without a check of its own it is only looked at on its way back from a failure of its node.
            var check = HealthTargets.CheckOf(snapshot, backend);
            if (check is not null
                || backend.StoredState is EndpointState.Unhealthy or EndpointState.Unreachable or EndpointState.Recovering)
                Add(checks, snapshot, nodeId, backend, check);
        }
        foreach (var task in tasks)
        {
            if (snapshot.FindBackend(task.EndpointId) is not { } backend || backend.Endpoint.NodeId == nodeId)
                continue;
            var check = HealthTargets.CheckOf(snapshot, backend);
            Add(checks, snapshot, nodeId, backend, !task.Reach && check is not null && HealthTargets.NeedsPort(check.Kind) ? check : null);
        }
        foreach (var backend in snapshot.Externals)
        {
            if (HealthTargets.CheckOf(snapshot, backend) is { } check
                && (ExternalProbers.Of(snapshot, backend).Any(node => node.Id == nodeId)
                    || (allExternals && IsUsedOn(snapshot, nodeId, backend))))
            {
                var service = snapshot.Services[backend.ServiceId!];
                // Containers' connections pass the host's forwarding rules, which the host's own do not.
                var own = snapshot.NodeEndpoint(nodeId, service.NetworkId);
                var source = backend.Address4 is null ? own?.Address6 : own?.Address4;
                var netns = source is null ? "" : ObjectNames.Netns(nodeId, snapshot.Networks[service.NetworkId]);
                PlannedCheck Plan(HealthCheck one) => new(backend.Id, one, backend.Address!,
                    one.Port != 0 ? one.Port : backend.PortFor(HealthTargets.PortOf(service, one)), netns, source, TaskNetns: "",
                    service.Name, Own: true, backend.IsPassing, Eager: backend.State == EndpointState.Starting, Reach: false);
                checks[backend.Id] = backend.Checks.Skip(1).Select(further => Plan(further.Check)).Prepend(Plan(check)).Reverse()
                    .Aggregate((next, plan) => plan with { Next = next });
            }
        }
        return checks;
    }

    private static bool IsUsedOn(Snapshot snapshot, string nodeId, Backend external) =>
        (external.Address4 is not null || !snapshot.Nodes[nodeId].LacksIPv6())
        && LocalNetworks.Builds(snapshot, nodeId, snapshot.Networks[external.Endpoint.NetworkId]);

    /// <param name="wanted">Null: only test whether the container is reachable.</param>
    private static void Add(Dictionary<string, PlannedCheck> checks, Snapshot snapshot, string nodeId, Backend backend, HealthCheck? wanted)
    {
        var container = backend.Endpoint;
        if (snapshot.NodeEndpoint(nodeId, container.NetworkId) is not { } own
            || snapshot.Networks.GetValueOrDefault(container.NetworkId) is not { } network || backend.Address is not { } address
            || (address.Equals(backend.Address6) && snapshot.Nodes[nodeId].LacksIPv6()))
            return;
        var service = snapshot.Services.GetValueOrDefault(backend.ServiceId ?? "");
        var check = wanted ?? HealthTargets.Reach(service);
        var isOwn = container.NodeId == nodeId;
        checks[backend.Id] = new PlannedCheck(
            backend.Id, check, address, HealthTargets.PortOf(service, check), ObjectNames.Netns(nodeId, network),
            address.Equals(backend.Address4) ? own.Address4 : own.Address6, isOwn ? container.Netns : "", service?.Name ?? backend.Name,
            isOwn, backend.IsPassing, !isOwn || backend.StoredState is EndpointState.Starting or EndpointState.Unreachable,
            wanted is null);
    }
}
