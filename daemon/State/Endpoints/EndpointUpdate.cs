using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Adds the change of an existing endpoint to a transaction.</summary>
internal static class EndpointUpdate
{
    /// <returns><paramref name="before"/> itself when nothing changes.</returns>
    public static Endpoint Plan(Draft draft, Endpoint before, EndpointUpdateRequest request)
    {
        var network = draft.Snapshot.Networks[before.NetworkId];
        if (request.Netns is { Length: > 0 } netns && netns[0] != '/')
            throw Refuse.Invalid("invalid-netns", "netns", netns, "expected an absolute path", "write it as /run/netns/NAME");
        if (request.KeepConnections == true && request.State != EndpointState.Draining)
            throw Refuse.Invalid("invalid-field", "keepConnections", "true", "this applies only to a drain", "also set the state draining");
        if (request.UnlessLast == true)
            RequireOtherBackends(draft, before);
        var after = before with
        {
            State = NextState(draft.Snapshot, before, request.State ?? before.State),
            KeepsConnections = request.State is null ? before.KeepsConnections : request.KeepConnections == true,
            Weight = Names.Weight(request.Weight ?? before.Weight),
            Name = request.Name is null ? before.Name : Names.Served("name", request.Name),
            Aliases = request.Aliases is null ? before.Aliases : Names.HostNames("aliases", request.Aliases),
            Netns = request.Netns ?? before.Netns,
            Interface = request.Interface is null ? before.Interface : Names.Interface(request.Interface),
            Labels = request.Labels is null ? before.Labels : RuntimeLabels.Replace(before.Labels, Names.UserLabels(request.Labels)),
        };
        if (request.Service is { } references)
            after = ServedServices.Set(after, [.. EndpointPlans.ServicesOn(draft.Snapshot, network, references).Select(one => one.Id)],
                id => EndpointPlans.Begin(draft, id, hasPath: true));
        if (request.Further is { } further)
            after = PlanFurther(draft, network, after, further);
        // The path is there: where no check decides, that is enough.
        if (request.State == EndpointState.Healthy && after.FurtherServices.Any(one => IsWaiting(draft.Snapshot, one)))
            after = after with
            {
                FurtherServices =
                    [.. after.FurtherServices.Select(
                        one => IsWaiting(draft.Snapshot, one)
                            ? one with { State = EndpointState.Healthy, StateSinceUnixMs = draft.NowUnixMs }
                            : one)]
            };
        after = after with
        {
            Health = EndpointPlans.OwnCheck(after.ServiceId is { } of ? draft.Snapshot.Services.GetValueOrDefault(of) : null,
            request.Health, after.Health)
        };
        if (after.ServiceId != before.ServiceId && (after.ServiceId is null || !before.Serves(after.ServiceId)))
            after = after with { State = StateInNewService(draft.Snapshot, before, after) };
        if (Same(before, after))
            return before;
        if (after.FurtherServices.Count > before.FurtherServices.Count)
            EndpointPlans.RequireSeveral(draft.Snapshot, after);
        ServedNames.Check(draft, network, after, before);
        if ((after.State, after.KeepsConnections) != (before.State, before.KeepsConnections))
            after = after with { StateSinceUnixMs = draft.NowUnixMs, RampEighths = 0 };
        if (RuntimeStates.Of(after) != RuntimeStates.Of(before))
            after = RestartStateTimes(after, draft.NowUnixMs);
        draft.Put(after);
        if (after.Name != before.Name)
        {
            EndpointPlans.ThrowIfNamed(draft.Snapshot, network, after.Name);
            EndpointPlans.MoveName(draft, before, after.Name);
        }
        foreach (var serviceId in after.Served().Where(id => !before.Serves(id)))
        {
            draft.GuardAlive(Kinds.Service.Key(serviceId));
            draft.Mark(Keys.ServiceMembers(serviceId), after.Id);
        }
        return after;
    }

    /// <summary>The other backend is guarded, so that two nodes cannot each rely on the other.</summary>
    private static void RequireOtherBackends(Draft draft, Endpoint endpoint)
    {
        foreach (var service in draft.Snapshot.BackendsOf(endpoint).Where(backend => backend is { ServiceId: not null } && Serves(backend))
            .Select(backend => draft.Snapshot.Services[backend.ServiceId!]))
        {
            var other = draft.Snapshot.BackendsOf(service)
                .Own.All.FirstOrDefault(one => one.Endpoint.NodeId != endpoint.NodeId && Serves(one))
                ?? throw Refuse.Conflict("last-backend", "service", service.Name, "the service has no healthy backend on another node",
                    "start a backend on another node, or wait for the rollout there to finish");
            if (other.Origin == BackendOrigin.Container)
                draft.GuardUnchanged(Kinds.Endpoint.Key(other.Endpoint.Id));
        }

        static bool Serves(Backend backend) => backend is { IsHealthy: true, Weight: > 0 };
    }

    /// <summary>With a check, its first successes make an endpoint healthy, not that its path is there: an application that is not up yet
    /// gets no traffic.</summary>
    private static EndpointState NextState(Snapshot snapshot, Endpoint before, EndpointState wanted) =>
        before.State == EndpointState.Starting && wanted == EndpointState.Healthy && IsChecked(snapshot, before) ? before.State : wanted;

    /// <summary>An endpoint whose first service is new to it must pass that service's check, and no longer the previous one's.</summary>
    private static EndpointState StateInNewService(Snapshot snapshot, Endpoint before, Endpoint after) => after.State switch
    {
        EndpointState.Healthy or EndpointState.Recovering or EndpointState.Unhealthy when IsChecked(snapshot, after) =>
            EndpointState.Starting,
        // Docker's endpoints become healthy when their node finds the interface in the container.
        EndpointState.Starting when IsChecked(snapshot, before) && !IsChecked(snapshot, after)
            && !RuntimeLabels.IsConfiguredByRuntime(after) => EndpointState.Healthy,
        _ => after.State,
    };

    private static bool IsChecked(Snapshot snapshot, Endpoint endpoint) =>
        HealthTargets.CheckOf(snapshot, new Backend(endpoint)) is not null;

    /// <summary>The runtime's report changes the state of healthy backends, and slow start counts from that change.</summary>
    private static Endpoint RestartStateTimes(Endpoint endpoint, long nowUnixMs) => endpoint with
    {
        StateSinceUnixMs = endpoint.State == EndpointState.Healthy ? nowUnixMs : endpoint.StateSinceUnixMs,
        FurtherServices = [.. endpoint.FurtherServices.Select(
            further => further.State == EndpointState.Healthy ? further with { StateSinceUnixMs = nowUnixMs } : further)],
    };

    private static bool IsWaiting(Snapshot snapshot, FurtherService further) =>
        further.State == EndpointState.Starting
            && (further.Health ?? snapshot.Services.GetValueOrDefault(further.ServiceId)?.Health) is null;

    private static Endpoint PlanFurther(Draft draft, Network network, Endpoint endpoint, FurtherServiceRequest request)
    {
        var service = EndpointPlans.ServiceOn(draft.Snapshot, network, request.Service);
        if (request.Leave)
            return ServedServices.Keep(endpoint, id => id != service.Id);
        if (endpoint.ServiceId is null || endpoint.ServiceId == service.Id)
            throw Refuse.Invalid("invalid-field", "further", service.Name,
                "this is the endpoint's primary service, not an additional service",
                "set the weight or state on the endpoint itself");
        var before = endpoint.FurtherServices.FirstOrDefault(further => further.ServiceId == service.Id)
            ?? EndpointPlans.Begin(draft, service.Id, hasPath: true);
        var after = before with
        {
            State = request.State ?? before.State,
            Weight = request.Weight is { } weight ? Names.Weight(weight) : before.Weight,
            Health = EndpointPlans.OwnCheck(service, request.Health, before.Health),
            Labels = request.Labels is null ? before.Labels : Names.UserLabels(request.Labels),
        };
        if (after.State != before.State)
            after = after with { StateSinceUnixMs = draft.NowUnixMs, RampEighths = 0 };
        return endpoint with { FurtherServices = [.. endpoint.FurtherServices.Where(further => further.ServiceId != service.Id), after] };
    }

    /// <summary>Records compare lists and labels by reference.</summary>
    private static bool Same(Endpoint before, Endpoint after) =>
        before == after with { Aliases = before.Aliases, Labels = before.Labels, FurtherServices = before.FurtherServices }
        && before.FurtherServices.SequenceEqual(after.FurtherServices)
        && before.Aliases.SequenceEqual(after.Aliases)
        && before.Labels.Count == after.Labels.Count
        && before.Labels.All(label => after.Labels.TryGetValue(label.Key, out var value) && value == label.Value);
}
