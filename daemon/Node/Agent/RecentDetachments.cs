using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// <c>podman network reload</c> detaches a running container and attaches it again. This keeps the old endpoint in between, so that the
/// new one gets what an operator and the runtime had set.
/// </summary>
internal sealed class RecentDetachments(TimeProvider time)
{
    private static readonly TimeSpan Lifetime = TimeSpan.FromMinutes(1);
    private readonly List<(Endpoint Endpoint, long At)> _entries = [];

    /// <summary>The request's labels, with what the container's runtime and Consul's clients had reported about it.</summary>
    public static Dictionary<string, string> Labels(IReadOnlyDictionary<string, string>? requested, Endpoint previous) =>
        previous.Labels.Where(label => label.Key is RuntimeStates.Label or RuntimeLabels.PodmanContainer
                || Backend.IsRegistrationLabel(label.Key))
            .UnionBy(requested ?? NoLabels.Instance, label => label.Key).ToDictionary();

    /// <summary>The updates that put the new endpoint into the previous one's further services.</summary>
    public static IEnumerable<EndpointUpdateRequest> Rejoin(Endpoint previous) => Backend.AllOf(previous, null).Skip(1).Select(backend =>
        new EndpointUpdateRequest
        {
            Further = new FurtherServiceRequest
            {
                Service = backend.ServiceId!,
                State = backend.StoredState == previous.State ? null : Kept(backend.StoredState),
                Weight = backend.Weight == previous.Weight ? null : backend.Weight,
                Health = HealthWords.Of(backend.OwnCheck),
                Labels = backend.Labels.Where(label => Backend.IsRegistrationLabel(label.Key)).ToDictionary(),
            },
        });

    /// <returns>The state, if an operator has set it; null: health checks decide again.</returns>
    public static EndpointState? Kept(EndpointState? state) => state is EndpointState.Draining or EndpointState.Maintenance ? state : null;

    public void Add(Endpoint endpoint)
    {
        lock (_entries)
        {
            _entries.RemoveAll(entry => HasExpired(entry.At) || entry.Endpoint.Id == endpoint.Id);
            _entries.Add((endpoint, time.GetTimestamp()));
        }
    }

    /// <returns>Null: the container is new, has started again and has a new namespace, or its services have changed.</returns>
    public Endpoint? Find(string id, AttachRequest request, string? identity, Snapshot snapshot)
    {
        lock (_entries)
        {
            var previous = _entries.Find(entry => !HasExpired(entry.At)
                && (entry.Endpoint.Id, entry.Endpoint.Netns, entry.Endpoint.NetnsIdentity) == (id, request.Netns, identity)).Endpoint;
            return previous is not null && previous.Served().All(snapshot.Services.ContainsKey)
                && ContainerNames.Services(snapshot, snapshot.Networks.GetValueOrDefault(previous.NetworkId), request.Service) is (var ids,
                    null)
                && ids.TrueForAll(previous.Serves) ? previous : null;
        }
    }

    private bool HasExpired(long at) => time.GetElapsedTime(at) > Lifetime;
}
