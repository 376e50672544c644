using OverlayNet.Daemon.Registry;
using OverlayNet.Vip.Health;

namespace OverlayNet.Daemon.Health;

/// <summary>
/// Chooses the nodes that confirm a backend's failure. Every manager chooses the same ones, for as long as they can probe. When half of a
/// large cluster is silent, this runs for thousands of backends, so each considers only its neighbours on a hash ring. Pure.
/// </summary>
/// <param name="candidates">The ids of the nodes whose probes count. Read at the first choice.</param>
internal sealed class ProbingPeers(Snapshot snapshot, IEnumerable<string> candidates)
{
    private const int MinCandidates = 8;
    private readonly Lazy<List<(long Position, string Id)>> _nodes =
        new(() => [.. candidates.Select(id => (PositionOf(id), id)).Order()]);
    private readonly Dictionary<string, List<Member>> _rings = [];

    /// <param name="joinedByUnixMs">Nodes that joined the backend's network later are left out.</param>
    public List<string> For(string backendId, Endpoint endpoint, long joinedByUnixMs, int count)
    {
        var ring = RingOf(endpoint.NetworkId);
        var found = ring.BinarySearch(new Member(PositionOf(backendId), "", 0), Member.ByPosition);
        return
        [
            .. Enumerable.Range(found < 0 ? ~found : found, ring.Count).Select(index => ring[index % ring.Count])
                .Where(node => node.JoinedAtUnixMs <= joinedByUnixMs && node.Id != endpoint.NodeId).Take(Math.Max(count, MinCandidates))
                .Select(node => node.Id).OrderBy(id => PositionOf($"{backendId}/{id}")).Take(count),
        ];
    }

    private static long PositionOf(string key) => CheckSchedule.First(key, TimeSpan.FromDays(1)).Ticks;

    private List<Member> RingOf(string networkId) => _rings.TryGetValue(networkId, out var ring) ? ring : _rings[networkId] =
    [
        .. from node in _nodes.Value
           let own = snapshot.NodeEndpoint(node.Id, networkId)
           where own is not null
           select new Member(node.Position, node.Id, own.CreatedAtUnixMs),
    ];

    private sealed record Member(long Position, string Id, long JoinedAtUnixMs)
    {
        public static readonly Comparer<Member> ByPosition = Comparer<Member>.Create((a, b) => a.Position.CompareTo(b.Position));
    }
}
