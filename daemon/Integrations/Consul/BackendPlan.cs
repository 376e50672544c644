using System.Security.Cryptography;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>
/// Makes registered containers backends of the service that has their name. A single network check becomes the backend's own check, which
/// other nodes can confirm. Otherwise the backend has a TTL check, to which this node relays the results of all checks. Pure.
/// </summary>
internal static class BackendPlan
{
    private const string Unchecked = "unchecked", Probed = "probed", Relayed = "relayed";

    // The state 'maintenance' of a container's first service would apply to its others too, so that one is held in 'starting' instead.
    private const string Active = "active", Maintenance = "maintenance", Held = "held";
    private const string RelayCheck = "ttl:30000ms";
    private const int MaxLabelKey = 128, MaxLabelValue = 4096;

    /// <summary>At most one update for each container, because the next one depends on its result.</summary>
    public static IEnumerable<(string EndpointId, EndpointUpdateRequest Update)> Of(Snapshot snapshot, string nodeId,
        IEnumerable<LocalRegistration> all)
    {
        var wanted = Group(snapshot, all);
        var leaving = from backend in snapshot.BackendsOn(nodeId)
                      where backend.ServiceId is not null && backend.Labels.ContainsKey(ConsulLabels.Applied)
                          && !wanted.Contains((backend.Endpoint.Id, backend.ServiceId))
                      select (backend.Endpoint.Id, BackendUpdates.Leave(backend));
        var changing = from same in wanted
                       let change = Change(snapshot, snapshot.Services[same.Key.ServiceId], [.. same])
                       where change is not null
                       select (same.Key.EndpointId, BackendUpdates.Change(snapshot.Endpoints[same.Key.EndpointId], change));
        return leaving.Concat(changing).DistinctBy(update => update.Item1);
    }

    /// <summary>The backends whose health is relayed, each with a check that fails, if there is one.</summary>
    public static IEnumerable<(Backend Backend, RegisteredCheck? Failing)> Results(Snapshot snapshot, IEnumerable<LocalRegistration> all) =>
        from same in Group(snapshot, all)
        let backend = RegisteredContainers.BackendOf(snapshot, same.First().Service)
        where Applied(backend) is [Relayed, ..]
        // A process that has restarted with a new ID leaves a failing instance behind, so one that passes is enough for a port.
        let ports = same.GroupBy(one => one.Service.Port,
            one => one.Checks.FirstOrDefault(check => check.State.Status == RegisteredCheck.Critical)?.State)
        select (backend, ports.FirstOrDefault(port => port.All(failing => failing is not null))?.First());

    /// <summary>Whether the backend's health follows from the checks of a registration.</summary>
    public static bool FollowsChecks(Backend backend) => Applied(backend) is [Relayed or Probed, ..];

    private static string[] Applied(Backend? backend) => backend?.Labels.GetValueOrDefault(ConsulLabels.Applied)?.Split(' ') ?? [];

    private static ILookup<(string EndpointId, string ServiceId), LocalRegistration> Group(Snapshot snapshot,
        IEnumerable<LocalRegistration> all) =>
        all.Select(one => (Local: one, Target: RegisteredContainers.ServiceOf(snapshot, one.Service))).Where(one => one.Target is not null)
            .OrderBy(one => one.Local.Service.ServiceId, StringComparer.Ordinal)
            .ToLookup(one => (one.Local.Service.EndpointId!, one.Target!.Id), one => one.Local);

    private static List<LocalCheck> ChecksOf(IEnumerable<LocalRegistration> instances) =>
        [.. instances.SelectMany(one => one.Checks).Where(check => check.Definition is not null)];

    /// <returns>Null: the registrations have not changed, so what an operator has set since then stays.</returns>
    private static FurtherServiceRequest? Change(Snapshot snapshot, Service service, List<LocalRegistration> instances)
    {
        var (first, checks) = (instances[0].Service, ChecksOf(instances));
        var (container, backend) = (snapshot.Endpoints[first.EndpointId!], RegisteredContainers.BackendOf(snapshot, first));
        var use = !instances.TrueForAll(one => one.Checks.Any(check => check.Definition is null)) ? Active
            : container.ServiceId == service.Id && container.Served().Count() > 1 ? Held
            : Maintenance;
        var (mode, health) = use == Held ? (Relayed, [RelayCheck])
            : Health(service, checks, wasChecked: backend is not null && FollowsChecks(backend));
        var digest = SHA256.HashData(Encoding.UTF8.GetBytes($"{first.Weight}\n{string.Join('\n', mode == Unchecked ? [] : health!)}"));
        var labels = Labels(first, checks is [var only] ? only.State : null);
        labels[ConsulLabels.Applied] = $"{mode} {use} {Convert.ToHexStringLower(digest, 0, 6)}";
        if (backend is not null && BackendUpdates.RegistrationLabels(backend).ToHashSet().SetEquals(labels)
            && (use != Held || backend.StoredState is EndpointState.Starting or EndpointState.Draining or EndpointState.Maintenance))
            return null;
        EndpointState? state = (backend?.StoredState, Applied(backend)) switch
        {
            // Only the operator ends a drain. A further service has a state of its own, which the drain hides.
            _ when container.State == EndpointState.Draining && (container.ServiceId ?? service.Id) == service.Id => null,
            _ when use != Active => use == Held ? EndpointState.Starting : EndpointState.Maintenance,
            (null, _) when mode != Unchecked || service.Health is not null => EndpointState.Starting,
            (EndpointState.Maintenance or EndpointState.Draining, [_, Maintenance, _]) =>
                BackendUpdates.AfterMaintenance(snapshot, backend!),
            // Clients such as Nomad register an instance first, and its checks afterwards.
            (EndpointState.Healthy, [Unchecked, ..]) when mode != Unchecked => EndpointState.Starting,
            _ => null,
        };
        return new FurtherServiceRequest { Service = service.Id, Labels = labels, Health = health, State = state, Weight = first.Weight };
    }

    /// <returns>The backend's own check; null: it stays as it is.</returns>
    private static (string Mode, List<string>? Words) Health(Service service, List<LocalCheck> checks, bool wasChecked)
    {
        // A backend's own check waits at most one interval, which is too short for a slow page.
        if (checks is [{ Definition: { Type: not CheckDefinition.Ttl, BackendCheck: { } words } only }]
            && (only.Timeout <= only.Interval || only.Type is CheckDefinition.Tcp or CheckDefinition.Udp))
            return (Probed, ConsulChecks.IsMetBy(words, service.Health) ? ["none"] : words);
        // An instance without checks gets the service's check if an operator has set it, but not if another instance has.
        var needsRelay = service.Health is null ? wasChecked : service.Labels.ContainsKey(ConsulLabels.Created);
        return checks.Count > 0 || needsRelay ? (Relayed, [RelayCheck]) : (Unchecked, wasChecked ? ["none"] : null);
    }

    /// <summary>Nodes of earlier releases build their catalog from these.</summary>
    private static Dictionary<string, string> Labels(Registration service, RegisteredCheck? check) =>
        new (string Key, string? Value)[]
        {
            (ConsulLabels.Id, service.ServiceId), (ConsulLabels.Tags, service.Tags.Count > 0 ? ConsulLabels.WriteTags(service.Tags) : null),
            (ConsulLabels.Check, check?.Id), (ConsulLabels.CheckName, check?.Name), (ConsulLabels.CheckNotes, check?.Notes),
        }
            .Concat(service.Meta.Select(field => (Key: ConsulLabels.Meta + field.Key, Value: (string?)field.Value)))
            .Where(label => label is { Key.Length: <= MaxLabelKey, Value.Length: <= MaxLabelValue }).Take(Limits.Fields / 2)
            .ToDictionary(label => label.Key, label => label.Value!);
}
