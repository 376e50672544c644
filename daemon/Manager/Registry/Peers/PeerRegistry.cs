using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Adds and removes peer clusters, and follows what they export.</summary>
public sealed class PeerRegistry(RegistryCore core, ServiceRegistry serviceRegistry, NodeLiveness liveness)
{
    /// <param name="tokenKey">Of the token that is used up by it; null: this side was given one.</param>
    internal async Task<Written<Peer>> AddAsync(Peer peer, string secret, string? tokenKey, string by, CancellationToken cancel)
    {
        // A removal that was cut short must not leave exports to whoever has the name next.
        if (core.Current.PeerNamed(peer.Name) is null)
            await ForgetPeerAsync(peer.Name, by, cancel);
        var written = await core.WriteAsync(
            draft =>
            {
                if (draft.Snapshot.Peers.GetValueOrDefault(peer.Id) is { } same && same.SecretHash == peer.SecretHash)
                    return same;
                PeeringRules.CheckNew(draft.Snapshot, peer.Name, peer.Allow);
                if (draft.Snapshot.Peers.Keys.Append(draft.Snapshot.ClusterId)
                    .Any(id => TunnelAddresses.Prefix(id) == TunnelAddresses.Prefix(peer.Id)))
                    throw Refuse.Conflict("already-peers", "cluster", peer.Id,
                        "the other cluster is this cluster itself, or is already a peer",
                        "run 'overlaynet peer rm' in both clusters first");
                return PutWithSecret(draft, peer, secret, tokenKey);
            }, cancel);
        core.Record(Kinds.Peer, "create", peer.Name, by, written.Revision,
            $"added cluster {peer.Id} as a peer with access level '{peer.Allow}'");
        return written;
    }

    /// <summary>Changes a peer, and keeps its imports and exports.</summary>
    /// <param name="secret">Its new secret; null: it keeps the one it has.</param>
    /// <param name="tokenKey">Of the token that is used up by it; null: none is.</param>
    internal async Task<Written<Peer>> UpdateAsync(string name, Func<Peer, Peer> change, string? secret, string? tokenKey, string by,
        CancellationToken cancel)
    {
        var written = await core.WriteAsync(
            draft =>
            {
                var before = draft.Require(Kinds.Peer, PeeringRules.Named(draft.Snapshot, name).Id, name);
                var after = change(before);
                if (after.SecretHash == before.SecretHash)
                {
                    draft.Put(after);
                    return after;
                }
                // No restore may bring the old secret back.
                draft.Mark(Keys.RemovedPeer(before), before.Name);
                return PutWithSecret(draft, after, secret!, tokenKey);
            }, cancel);
        core.Record(Kinds.Peer, "update", name, by, written.Revision,
            $"access level '{written.Value.Allow}', managers at {string.Join(", ", written.Value.ManagerAddresses())}" +
            (secret is null ? "" : ", new secret"));
        return written;
    }

    /// <summary>The first commit ends everything: no node keeps a tunnel, and no manager a secret.</summary>
    public async Task<Written<Peer>> RemoveAsync(string name, string by = "local", CancellationToken cancel = default)
    {
        var written = await core.WriteAsync(
            draft =>
            {
                var peer = draft.Require(Kinds.Peer, PeeringRules.Named(draft.Snapshot, name).Id, name);
                draft.Delete(Kinds.Peer.Key(peer.Id));
                draft.Release(Keys.PeerSecret(peer.Id));
                draft.Release(Keys.PeerSiteChange(peer.Id));
                draft.Mark(Keys.RemovedPeer(peer), peer.Name);
                return peer;
            }, cancel);
        core.Record(Kinds.Peer, "remove", name, by, written.Revision);
        await ForgetPeerAsync(name, by, cancel);
        return written;
    }

    /// <summary>Writes nothing if the peer is gone, or stays as it is.</summary>
    internal async Task ChangeAsync(string id, Func<Draft, Peer, Peer> change, CancellationToken cancel)
    {
        var written = await core.WriteAsync(
            draft =>
            {
                if (!draft.Snapshot.Peers.TryGetValue(id, out var before))
                    return null;
                var after = change(draft, before);
                if (after != before && Text(after) != Text(before))
                    draft.Put(after);
                return (after.Silence is null) == (before.Silence is null) ? null : after;
            }, cancel);
        if (written.Value is { } peer)
            core.Record(Kinds.Peer, peer.Silence is null ? "heard" : "silent", peer.Name, "registry", written.Revision,
                peer.Silence?.Reason ?? "the peer's managers are reachable again");
    }

    /// <summary>Stores what a peer says of itself, and remembers the exports that it has ended.</summary>
    internal Task TakeSiteAsync(string id, PeerSite site, CancellationToken cancel) => ChangeAsync(id, (draft, peer) =>
    {
        if (Text(peer with { Site = site with { Usage = peer.Site.Usage } }) != Text(peer))
            draft.Mark(Keys.PeerSiteChange(id), peer.Name);
        var ended = peer.Site.Exports.Select(export => export.Number).Union(peer.EndedExports ?? [])
            .Except(site.Exports.Select(export => export.Number)).Order().ToList();
        return peer with { Site = site, Silence = null, EndedExports = ended.Count > 0 ? ended : null };
    }, cancel);

    /// <summary>Gives imports and failovers the servers that a peer offers now, and imports the settings of their exports.</summary>
    internal Task FollowOfferAsync(string peer, PeerOffer offer, CancellationToken cancel)
    {
        var offered = offer.Services.ToDictionary(service => service.Export);
        var exports = offer.Site.Exports.ToDictionary(export => export.Name);
        return ChangeServicesAsync((service, peering) =>
        {
            if (peering.Remotes.FirstOrDefault(remote => remote.Peer == peer) is not { } remote)
                return service;
            var export = exports.GetValueOrDefault(remote.Export);
            service = ImportSettings.Follow(service, export);
            var isUseless = export is not null && ImportSettings.IsUnusable(service, export);
            var now = (isUseless ? null : offered.GetValueOrDefault(remote.Export)) ?? new(remote.Export, [], false);
            if ((remote.Panic, remote.Idle, remote.Unknown) == (now.Panic, now.Idle, now.Unknown)
                && remote.Servers.SequenceEqual(now.Servers))
                return service;
            var remotes = peering.Remotes.Select(one => one.Peer != peer ? one
                : one with { Servers = now.Servers, Panic = now.Panic, Idle = now.Idle, Unknown = now.Unknown });
            return service with { Peering = service.Peering! with { Remotes = [.. remotes] } };
        }, cancel);
    }

    /// <summary>The ids of the nodes that take part in a peering, and have not applied the peer's latest nodes and exports.</summary>
    internal List<string> NodesBehind(Peer peer) =>
        [.. peer.NodeNumbers.Keys.Where(id => !HasApplied(id, Keys.PeerSiteChange(peer.Id))).Order(StringComparer.Ordinal)];

    /// <summary>Whether a node has applied the revision that added a peer, or that last replaced its secret.</summary>
    internal bool KnowsPeering(string nodeId, Peer peer) => HasApplied(nodeId, Keys.PeerSecret(peer.Id));

    internal bool KnowsNumbers(string nodeId, Peer peer) => HasApplied(nodeId, Kinds.Peer.Key(peer.Id));

    /// <summary>A restored registry lists a node as ready until its heartbeats are overdue.</summary>
    internal bool IsAway(string nodeId) =>
        liveness.Last(nodeId) is null || core.Current.Nodes.GetValueOrDefault(nodeId)?.State != NodeState.Ready;

    private static string Text(Peer peer) => JsonSerializer.Serialize(peer, OverlayNetJson.Default.Peer);

    private static Peer PutWithSecret(Draft draft, Peer peer, string secret, string? tokenKey)
    {
        if (draft.Snapshot.Peers.Values.Any(other => other.Slot == peer.Slot && other.Id != peer.Id)
            || (tokenKey is not null && draft.State.Key(tokenKey).Mod == 0))
            throw Refuse.Conflict("peer-race", "name", peer.Name, "another peer was added at the same time",
                "retry with a new peering token");
        if (tokenKey is not null)
            draft.Release(tokenKey);
        draft.GuardUnchanged(Keys.Peers);
        draft.Mark(Keys.Peers, peer.Id);
        draft.Mark(Keys.PeerSecret(peer.Id), secret);
        draft.Put(peer);
        return peer;
    }

    private bool HasApplied(string nodeId, string key) => (liveness.Last(nodeId)?.AppliedRevision ?? 0) >= core.Replica.ChangedAt(key);

    private async Task ForgetPeerAsync(string name, string by, CancellationToken cancel)
    {
        foreach (var import in core.Current.Services.Values.Where(service => service.Peering is { Imported: true }
            && PeeringRules.Concerns(service, name) && core.Current.BackendsOf(service).Own.All.Count == 0))
            await serviceRegistry.RemoveAsync(import.Id, null, force: false, by, cancel);
        await ChangeServicesAsync((service, peering) =>
        {
            if (!PeeringRules.Concerns(service, name))
                return service;
            var remotes = peering.Remotes.Where(remote => remote.Peer != name).ToList();
            var left = (remotes.Count == 0 ? new ServicePeering() : peering) with
            {
                Remotes = remotes,
                ExportedTo = [.. peering.ExportedTo.Except([name])],
            };
            return service with { Peering = PeeringRules.NullIfEmpty(left) };
        }, cancel);
    }

    /// <param name="change">Gives the same object for what stays as it is.</param>
    private async Task ChangeServicesAsync(Func<Service, ServicePeering, Service> change, CancellationToken cancel)
    {
        var changing = core.Current.Services.Values.Where(one => one.Peering is { } peering && !ReferenceEquals(change(one, peering), one));
        foreach (var some in changing.Chunk(Draft.MaxChunk))
        {
            await core.WriteAsync(
                draft =>
                {
                    foreach (var seen in some)
                    {
                        if (draft.Snapshot.Services.GetValueOrDefault(seen.Id) is { Peering: { } peering } service)
                            ExportPlans.Put(draft, change(service, peering));
                    }
                    return true;
                }, cancel);
        }
    }
}
