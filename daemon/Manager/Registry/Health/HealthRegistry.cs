using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Stores the results of health checks in endpoints and external backends, and the health summary.</summary>
public sealed class HealthRegistry(RegistryCore core)
{
    private const int MaxHealthChunk = 100;

    /// <summary>The revision at which an endpoint last changed, or an external one's service; 0: there is none.</summary>
    public long RevisionOfEndpoint(string endpointId) =>
        core.Replica.ChangedAt(ExternalServers.ServiceOf(endpointId) is { } service
            ? Kinds.Service.Key(service) : Kinds.Endpoint.Key(endpointId));

    /// <summary>Writes decisions of health, those that come together in one revision. Operators and removals come first: what changed
    /// meanwhile stays as it is.</summary>
    /// <returns>Those that were written.</returns>
    public async Task<IReadOnlyList<HealthChange>> ApplyAsync(IReadOnlyList<HealthChange> changes, CancellationToken cancel = default)
    {
        var done = new List<HealthChange>();
        foreach (var chunk in changes.Chunk(MaxHealthChunk))
        {
            var written = await core.WriteAsync(
                draft =>
                {
                    var applied = new List<HealthChange>();
                    // Several services of one endpoint may change at once.
                    var changed = new Dictionary<string, Endpoint>();
                    var services = new Dictionary<string, Service>();
                    foreach (var change in chunk)
                    {
                        if (draft.Snapshot.FindBackend(change.EndpointId) is not { } server || server.StoredState != change.From
                            // Another manager has seen the same, or already more of a ramp.
                            || (server.StoredState == change.To && server.RampEighths >= change.RampEighths))
                            continue;
                        applied.Add(change);
                        if (server.Origin == BackendOrigin.External)
                        {
                            services[server.ServiceId!] = ExternalBackendPlans.After(
                                services.GetValueOrDefault(server.ServiceId!)
                                    ?? draft.Snapshot.Services[server.ServiceId!], server, change);
                            continue;
                        }
                        changed[server.Endpoint.Id] =
                            change.ApplyTo(changed.GetValueOrDefault(server.Endpoint.Id, server.Endpoint), server);
                    }
                    foreach (var endpoint in changed.Values)
                        draft.Put(endpoint);
                    foreach (var service in services.Values)
                        draft.Put(service);
                    return applied;
                }, cancel);
            foreach (var change in written.Value.Where(change => change.From != change.To))
            {
                core.Record(Kinds.Endpoint, "health", core.Current.FindBackend(change.EndpointId)?.Name ?? change.EndpointId,
                    "health checks", written.Revision,
                    $"{change.From} to {change.To}".ToLowerInvariant() + (change.Reason.Length > 0 ? $": {change.Reason}" : ""));
            }
            done.AddRange(written.Value);
        }
        return done;
    }

    /// <summary>Stores in which IP version a node's backends do not listen. The node repeats what is left over or lost.</summary>
    /// <param name="found">See <see cref="HealthReport.MissingIpVersions"/>.</param>
    public Task SetMissingIpVersionsAsync(string nodeId, IReadOnlyDictionary<string, int> found, CancellationToken cancel) =>
        core.WriteAsync(draft =>
        {
            var changed = new Dictionary<string, Endpoint>();
            foreach (var (id, version) in found.Where(entry => entry.Value is 0 or 4 or 6).Take(MaxHealthChunk))
            {
                if (draft.Snapshot.FindBackend(id) is not { ServiceId: { } service, Address4: not null, Address6: not null } backend
                    || backend.Endpoint.NodeId != nodeId || backend.MissingIpVersion == version)
                    continue;
                var endpoint = changed.GetValueOrDefault(backend.Endpoint.Id, backend.Endpoint);
                var versions = (endpoint.MissingIpVersions?.AsEnumerable() ?? [])
                    .Where(old => old.Key != service && endpoint.Serves(old.Key))
                    .Append(new(service, version)).Where(entry => entry.Value != 0).ToDictionary();
                changed[endpoint.Id] = endpoint with { MissingIpVersions = versions.Count == 0 ? null : versions };
            }
            foreach (var endpoint in changed.Values)
                draft.Put(endpoint);
            return changed.Count;
        }, cancel);

    /// <summary>Stores changes of the health summary, and records their events. A record changed meanwhile stays as it is.</summary>
    internal async Task StoreSummaryAsync(IEnumerable<SummaryChange> changes, SummaryEvents events, CancellationToken cancel)
    {
        foreach (var chunk in changes.Chunk(MaxHealthChunk))
        {
            var written = await core.WriteAsync(draft => chunk.Where(change => TryPlan(draft, change)).ToList(), cancel);
            foreach (var change in written.Value)
            {
                if (events.MessageOf(change) is { } message && change.Id.Split('/') is [var kind, var id])
                    core.Record(kind, "health", NameOf(core.Current, kind, id) ?? id, "health summary", written.Revision, message);
            }
        }
    }

    private static string? NameOf(Snapshot snapshot, string kind, string id) => kind switch
    {
        HealthEntry.Service => snapshot.Services.GetValueOrDefault(id)?.Name,
        HealthEntry.Vip => snapshot.Vips.GetValueOrDefault(id)?.Name,
        HealthEntry.Peer => snapshot.Peers.GetValueOrDefault(id)?.Name,
        _ => snapshot.Nodes.GetValueOrDefault(id)?.Name,
    };

    private static bool TryPlan(Draft draft, SummaryChange change)
    {
        if (draft.Snapshot.Health.GetValueOrDefault(change.Id) != change.Before)
            return false;
        if (change.After is null)
            draft.Release(Kinds.Health.Key(change.Id));
        else
            draft.Put(change.After);
        return true;
    }
}
