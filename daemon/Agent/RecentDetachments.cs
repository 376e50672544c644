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

    /// <summary>The request's labels, with what the container's runtime had reported about it.</summary>
    public static Dictionary<string, string> Labels(IReadOnlyDictionary<string, string>? requested, Endpoint previous) =>
        previous.Labels.Where(label => label.Key is RuntimeStates.Label or RuntimeLabels.PodmanContainer)
            .UnionBy(requested ?? NoLabels.Instance, label => label.Key).ToDictionary();

    public void Add(Endpoint endpoint)
    {
        lock (_entries)
        {
            _entries.RemoveAll(entry => HasExpired(entry.At) || entry.Endpoint.Id == endpoint.Id);
            _entries.Add((endpoint, time.GetTimestamp()));
        }
    }

    /// <returns>Null: the container is new, or has started again and has a new namespace.</returns>
    public Endpoint? Find(string id, string netns, string? identity)
    {
        lock (_entries)
        {
            return _entries.Find(entry => !HasExpired(entry.At)
                && (entry.Endpoint.Id, entry.Endpoint.Netns, entry.Endpoint.NetnsIdentity) == (id, netns, identity)).Endpoint;
        }
    }

    private bool HasExpired(long at) => time.GetElapsedTime(at) > Lifetime;
}
