using OverlayNet.Contracts;
using static OverlayNet.Daemon.Registry.Assessment;

namespace OverlayNet.Daemon.Registry;

/// <summary>The health of a service, from its backends and its last record. Pure.</summary>
internal static class ServiceHealth
{
    private const int MaxStartMinutes = 2, MaxStartMs = MaxStartMinutes * 60_000;

    public static Assessment Of(Snapshot snapshot, Service service, LiveNodes live, long nowUnixMs)
    {
        var backends = snapshot.BackendsOf(service, live);
        return ServiceExpectations.Add(OfBackends(snapshot, backends, live, nowUnixMs), snapshot, backends, live, nowUnixMs);
    }

    private static Assessment OfBackends(Snapshot snapshot, ServiceBackends backends, LiveNodes live, long nowUnixMs)
    {
        var service = backends.Service;
        if (service.Peering is { Imported: true, Remotes: [var remote] } && !backends.Own.Eligible.Any())
        {
            var last = LastBackend(snapshot, backends);
            return OfImport(snapshot, backends, remote, live, hasServed: last is not null) with { LastBackend = last };
        }
        var own = OfOwnBackends(snapshot, backends.Own, nowUnixMs);
        if (own.State == HealthState.Ok && OfClients(snapshot, backends.Own, live) is { } cutOff)
            own = cutOff with { LastBackend = own.LastBackend };
        if (backends.ActiveRemote is not { } active)
        {
            // Without backends of its own, a service depends on the peers that it fails over to.
            return own.IsIdle && service.Peering?.Remotes.FirstOrDefault(one => one.Idle == false) is { } needed
                ? OfInactiveRemote(needed)
                : own;
        }
        var failover = OfActiveRemote(snapshot, backends, active, live);
        if (!own.IsIdle && failover.State != HealthState.Down)
            failover = Degraded($"failed over to peer cluster {active.Peer}: {own.Reason}", DoctorChecks.ServiceBackend);
        return failover with { LastBackend = own.LastBackend };
    }

    /// <summary>Whether the backend is expected to serve. A failing, stopping or paused one is.</summary>
    public static bool IsInService(Backend backend) => !backend.IsDrained && backend.State != EndpointState.Starting;

    /// <summary>
    /// The next <see cref="HealthRecord.LastBackend"/>. It changes as seldom as possible, so that containers come and go without writes.
    /// </summary>
    public static string? LastBackend(Snapshot snapshot, ServiceBackends backends)
    {
        var id = snapshot.HealthOf(HealthEntry.Service, backends.Service.Id)?.LastBackend;
        var last = backends.All.FirstOrDefault(backend => backend.Id == id);
        return last is not null && IsInService(last) ? id
            : backends.All.Where(IsInService).Select(backend => backend.Id).Min(StringComparer.Ordinal)
                ?? (last is { IsDrained: true } ? null : id);
    }

    /// <summary>Without peers. This is also what importing clusters are told.</summary>
    public static Assessment OfOwnBackends(Snapshot snapshot, ServiceBackends backends, long now)
    {
        var last = LastBackend(snapshot, backends);
        var isOverdue = snapshot.HealthOf(HealthEntry.Service, backends.Service.Id) is { } before
            && (before.State == HealthState.Down || (before.State == HealthState.Unknown && now - before.SinceUnixMs > MaxStartMs));
        Assessment NotReady(string reason) => isOverdue ? Down(reason, DoctorChecks.ServiceDown) : Unknown(reason);
        var found = backends.All.Any(backend => backend.IsCandidate) ? OfCandidates(snapshot, backends, now)
            : backends.All.Any(IsInService) ? Down("its remaining backends are stopping or paused", DoctorChecks.ServiceDown)
            : last is not null ? Down("it lost its last backend", DoctorChecks.ServiceDown)
            : backends.All.Any(backend => !backend.IsDrained) ? NotReady("its backends are starting, and none is ready yet")
            : backends.Unresolved.Any() ? NotReady(Unresolved(backends))
            : Idle(backends.All.Count > 0 ? "all backends are drained" : "no backends: it is new or was drained");
        return found with { LastBackend = last };
    }

    /// <returns>Null: no node is known to be cut off from a backend that it would use.</returns>
    private static Assessment? OfClients(Snapshot snapshot, ServiceBackends backends, LiveNodes live)
    {
        string Names(IEnumerable<string> ids) => List(ids.Distinct().Select(id => snapshot.Nodes.GetValueOrDefault(id)?.Name ?? id));
        if (backends.Eligible.Where(one => live.CutOffFrom(one.Id).Any()).MinBy(one => one.Id, StringComparer.Ordinal) is { } external)
            return Degraded($"backend {external.Name} fails its check from {Names(live.CutOffFrom(external.Id))}",
                DoctorChecks.ServiceBackend);
        if (!live.HasBrokenPaths || !snapshot.Networks.TryGetValue(backends.Service.NetworkId, out var network))
            return null;
        var broken = (from server in backends.Eligible.Select(backend => backend.Endpoint.NodeId).Distinct()
                      from client in live.CutOffFrom(NodeObservations.PathTo(server, network))
                      where snapshot.NodeEndpoint(client, network.Id) is not null
                          || backends.Service.PublishedReach() == PublishMode.Ingress
                          || (snapshot.Nodes.TryGetValue(client, out var host) && HostAccess.Covers(host, network))
                      select (Client: client, Server: server)).ToList();
        if (broken.Count == 0)
            return null;
        var ends = broken.SelectMany(path => new[] { path.Client, path.Server }).CountBy(id => id).ToList();
        return Degraded(ends.FindAll(end => end.Value == broken.Count) is [var shared]
            ? $"the overlay does not work between {Names([shared.Key])} and {Names(ends.Select(end => end.Key).Except([shared.Key]))}"
            : $"the overlay does not work from {Names(broken.Select(path => path.Client))} " +
                $"to its backends on {Names(broken.Select(path => path.Server))}", DoctorChecks.ServicePath);
    }

    private static Assessment OfCandidates(Snapshot snapshot, ServiceBackends backends, long now)
    {
        var failing = List(backends.All.Where(backend => backend is { IsCandidate: true, IsFailing: true }).Select(one => one.Name));
        if (!backends.All.Any(backend => backend is { IsCandidate: true, IsPassing: true }))
            return Down($"all backends are unhealthy or unreachable: {failing}", DoctorChecks.ServiceDown);
        var passing = backends.All.Where(backend => backend is { IsCandidate: true, IsPassing: true }).ToList();
        var unobserved = passing.FindAll(backend => IsUnobserved(snapshot, backends.Service, backend));
        if (unobserved.Count == passing.Count)
            return Unknown("its backends' nodes send no heartbeats, and no other node can check them", DoctorChecks.ServiceBackend);
        if (failing.Length > 0)
            return Degraded($"some backends are unhealthy or unreachable{(backends.InPanic ? " (panic mode)" : "")}: {failing}",
                DoctorChecks.ServiceBackend);
        if (unobserved.Count > 0)
            return Degraded($"no node can check some backends: {List(unobserved.Select(backend => backend.Name))}",
                DoctorChecks.ServiceBackend);
        if (backends.All.Where(backend => backend is { State: EndpointState.Starting, IsDrained: false }
            && now - backend.StateSinceUnixMs > MaxStartMs).Select(backend => backend.Name).ToList() is [_, ..] late)
            return Degraded($"some backends are not ready after {MaxStartMinutes} minutes: {List(late)}", DoctorChecks.ServiceBackend);
        return backends.Unresolved.Any() ? Degraded(Unresolved(backends), DoctorChecks.ServiceBackend) : Ok("its backends are in service");
    }

    /// <summary>Other nodes stand in for a silent one if the check uses the network, and they were on that network before.</summary>
    private static bool IsUnobserved(Snapshot snapshot, Service service, Backend backend) =>
        backend.Node is { State: not NodeState.Ready } silent
        && ((backend.OwnCheck ?? service.Health)?.Kind is CheckKind.Exec or CheckKind.Ttl
            || !snapshot.Nodes.Values.Any(node => node.State == NodeState.Ready
                && snapshot.NodeEndpoint(node.Id, service.NetworkId)?.CreatedAtUnixMs
                    <= (snapshot.HealthOf(HealthEntry.Node, silent.Id)?.SinceUnixMs ?? long.MaxValue)));

    private static string Unresolved(ServiceBackends backends) =>
        $"no address is known for {List(backends.Unresolved.Select(backend => backend.Host))}";

    /// <param name="hasServed">Decides if the peer's release does not say whether its service is idle.</param>
    private static Assessment OfImport(Snapshot snapshot, ServiceBackends backends, RemoteService remote, LiveNodes live, bool hasServed)
    {
        if (PeeringRules.ExportOf(snapshot, remote) is not { } export)
            return Down($"{Describe(remote)} is no longer exported", DoctorChecks.ServiceDown);
        if (ImportSettings.IsUnusable(backends.Service, export))
            return Down($"{Describe(remote)} exports none of its ports", DoctorChecks.ServiceDown);
        if (backends.ActiveRemote is not null)
            return OfActiveRemote(snapshot, backends, remote, live);
        return remote.Idle ?? !hasServed ? Idle($"{Describe(remote)} is new or drained") : OfInactiveRemote(remote);
    }

    private static Assessment OfInactiveRemote(RemoteService remote) =>
        remote.Unknown && remote.Servers.All(server => server.Weight == 0) ? Unknown($"{Describe(remote)} has no ready backend yet")
            : Down($"{Describe(remote)} has no reachable backend", DoctorChecks.ServiceDown);

    private static Assessment OfActiveRemote(Snapshot snapshot, ServiceBackends backends, RemoteService remote, LiveNodes live)
    {
        if (backends.InPanic)
            return Down($"{Describe(remote)} has too few healthy backends (panic mode)", DoctorChecks.ServiceDown);
        if (backends.All.Any(backend => backend.Remote == remote && !backend.IsDrained && live.CutOffFrom(backend.Id).Any()))
            return Degraded($"some routes to {Describe(remote)} are down", DoctorChecks.ServiceBackend);
        if (remote.Unknown)
            return Unknown($"no node can check the backends of {Describe(remote)}", DoctorChecks.ServiceBackend);
        return snapshot.PeerNamed(remote.Peer)?.Silence is null ? Ok($"served by peer cluster {remote.Peer}")
            : Unknown($"peer cluster {remote.Peer} sends no updates, so its last known backends are used");
    }

    private static string Describe(RemoteService remote) => $"service {remote.Export} of peer cluster {remote.Peer}";
}
