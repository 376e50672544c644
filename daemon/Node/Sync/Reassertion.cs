using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Sync;

/// <summary>
/// What a node does when the registry it knew has been replaced (restored, recovered, converted): it says which of its endpoints live,
/// so that one that came after the backup gets its addresses back before anybody else can have them.
/// </summary>
internal sealed class Reassertion(string nodeId, RegistryClient client, RemovedPeers removedPeers, EventLog events)
{
    private const int MaxPerPart = 100;

    // Managers of earlier releases take 1 MiB, and only one part.
    private const int MaxEndpointBytes = 768 << 10;

    /// <summary>The requests of a report. Pure.</summary>
    /// <param name="exists">Whether a namespace's path exists on this host.</param>
    public static List<AssertRequest> Report(string nodeId, Snapshot known, Snapshot next, Func<string, bool> exists)
    {
        AssertRequest About(IReadOnlyList<Endpoint> endpoints) => new()
        {
            Incarnation = next.Incarnation,
            Known = known.Position,
            Networks = Missing(Kinds.Network, endpoints.Select(endpoint => endpoint.NetworkId)),
            Services = Missing(Kinds.Service, endpoints.SelectMany(endpoint => endpoint.Served())),
        };
        List<T> Missing<T>(ObjectKind<T> kind, IEnumerable<string> ids) where T : class =>
            [.. ids.Distinct().Where(id => !next.All(kind).ContainsKey(id))
                .Select(id => known.All(kind).GetValueOrDefault(id)).OfType<T>()];

        // Oldest first: a container that was renamed must have its new name before a newer one claims the old one.
        var living = known.Endpoints.Values.Where(one => one.NodeId == nodeId && (one.Kind == EndpointKind.Node || exists(one.Netns)))
            .Select(one => WithRestoredServices(one, known, next)).OrderBy(one => one.CreatedAtUnixMs).ToList();
        var own = living.FindAll(one => one.Kind == EndpointKind.Node);
        var chunks = Chunks(living.Where(one => one.Kind != EndpointKind.Node), int.MaxValue);
        List<Endpoint> first = [.. own, .. chunks.FirstOrDefault() ?? []];
        List<AssertRequest> parts =
        [
            About(first) with
            {
                Endpoints = first,
                Following = [.. chunks.Skip(1).SelectMany(chunk => chunk).Select(one => one.Id)],
                Networks =
                [
                    .. About(first).Networks,
                    .. known.Networks.Values.Where(one => next.Networks.TryGetValue(one.Id, out var stored)
                        ? (one.Encrypted, one.Name) != (stored.Encrypted, stored.Name) || PolicyAccess.Outlasts(one, stored)
                        : EncryptionRules.UnencryptedNamesake(next, one) is not null),
                ],
                PeerAccess = known.Peers.Values.Where(one => next.Peers.TryGetValue(one.Id, out var stored) && stored.Allow != one.Allow)
                    .ToDictionary(one => one.Id, one => one.Allow),
                WithdrawnExports = (
                    from stored in next.Services.Values
                    where stored.Peering is not null && known.Services.ContainsKey(stored.Id)
                    from peer in stored.Peering!.ExportedTo.Except(known.Services[stored.Id].Peering?.ExportedTo ?? [])
                    group peer by stored.Id).ToDictionary(peers => peers.Key, peers => peers.ToList()),
                Ended = [.. next.ContainersOn(nodeId).Where(one => !exists(one.Netns)).Select(one => one.Id)],
            },
            .. chunks.Skip(1).Select(chunk => About(chunk) with { Endpoints = [.. own, .. chunk] }),
            .. known.Nodes.Values.Where(one => next.Nodes.GetValueOrDefault(one.Id) is not { } stored || one.WasDemotedSince(stored)
                    || !one.Address.Equals(stored.Address) || one.Tunnel?.Active != stored.Tunnel?.Active)
                .Chunk(MaxPerPart).Select(nodes => About([]) with { Nodes = nodes }),
            .. Chunks(known.Endpoints.Values.Where(one => one.NodeId != nodeId && one.Kind == EndpointKind.Container
                    && IsNewer(one, next.Endpoints.GetValueOrDefault(one.Id)))
                .OrderBy(one => one.CreatedAtUnixMs), MaxPerPart).Select(others => About(others) with
                {
                    Others = [.. others,
                        .. Missing(Kinds.Endpoint, others.Select(one => Snapshot.NodeEndpointId(one.NodeId, one.NetworkId)))],
                }),
        ];
        return [.. parts.Select((part, index) => part with { Part = index, More = index < parts.Count - 1 })];
    }

    /// <exception cref="RegistryException">The new registry did not take it; to be repeated.</exception>
    public async Task<AssertResponse> AssertAsync(Snapshot known, Snapshot next, CancellationToken cancellation)
    {
        var parts = Report(nodeId, known, next, File.Exists);
        var first = parts[0] with { RemovedPeers = removedPeers.BackIn(known, next) };
        var answer = (await client.SendAsync(AgentsApi.Assert.For(nodeId), first, cancellation)).Answer;
        if (answer.Discarded && ClusterConfiguration.DigestOf(known) != ClusterConfiguration.DigestOf(next))
        {
            var path = new DiscardedCopies(events.StateDirectory).Save(known);
            events.Append("registry", "discard", nodeId, $"saved this node's previous copy of the cluster state to {path}", next.Revision);
        }
        foreach (var part in parts.Skip(1))
        {
            var more = (await client.SendAsync(AgentsApi.Assert.For(nodeId), part, cancellation)).Answer;
            answer = answer with
            {
                Revision = more.Revision,
                Restored = [.. answer.Restored, .. more.Restored],
                Refused = [.. answer.Refused, .. more.Refused],
            };
        }
        // Every node that joins starts without a snapshot, and nothing was replaced for it.
        if (known.Incarnation == 0)
            return answer;
        events.Append("registry", "reassert", nodeId,
            $"reported {parts[0].Endpoints.Count + parts[0].Following.Count} running endpoints to the managers " +
                $"after the cluster state was replaced (generation {next.Incarnation}); " +
                $"{answer.Restored.Count} of them were registered " +
                $"again{(answer.Refused.Count > 0 ? $", refused: {string.Join("; ", answer.Refused)}" : "")}",
            next.Revision);
        return answer;
    }

    private static List<List<Endpoint>> Chunks(IEnumerable<Endpoint> endpoints, int maxCount)
    {
        var (chunks, bytes) = (new List<List<Endpoint>>(), 0);
        foreach (var endpoint in endpoints)
        {
            var size = JsonSerializer.SerializeToUtf8Bytes(endpoint, Kinds.Endpoint.Json).Length;
            if (chunks is not [.., var last] || last.Count == maxCount || bytes + size > MaxEndpointBytes)
            {
                chunks.Add([]);
                bytes = 0;
            }
            chunks[^1].Add(endpoint);
            bytes += size;
        }
        return chunks;
    }

    private static bool IsNewer(Endpoint known, Endpoint? stored) => stored is null || stored.CreatedAtUnixMs < known.CreatedAtUnixMs
        || (stored.CreatedAtUnixMs == known.CreatedAtUnixMs && (stored.Name != known.Name || !known.Served().All(stored.Serves)));

    /// <summary>A restore that brings a removed service back also gives it its members back.</summary>
    private static Endpoint WithRestoredServices(Endpoint endpoint, Snapshot known, Snapshot next)
    {
        if (!next.Endpoints.TryGetValue(endpoint.Id, out var stored) || stored.CreatedAtUnixMs != endpoint.CreatedAtUnixMs)
            return endpoint;
        var names = endpoint.Served().Select(id => known.Services.GetValueOrDefault(id)?.Name).ToHashSet();
        return ServedServices.Add(endpoint, stored,
            stored.Served().Where(id => !known.Services.ContainsKey(id) && !names.Contains(next.Services.GetValueOrDefault(id)?.Name)));
    }
}
