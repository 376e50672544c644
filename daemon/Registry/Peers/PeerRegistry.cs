using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Adds and removes peer clusters, and follows what they export.</summary>
public sealed class PeerRegistry(RegistryCore core, ServiceRegistry serviceRegistry)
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
                if (draft.Snapshot.Peers.Values.Any(other => other.Slot == peer.Slot)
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
            }, cancel);
        core.Record(Kinds.Peer, "create", peer.Name, by, written.Revision,
            $"added cluster {peer.Id} as a peer with access level '{peer.Allow}'");
        return written;
    }

    /// <summary>The first commit ends everything: no node keeps a tunnel, and no manager a secret.</summary>
    public async Task<Written<Peer>> RemoveAsync(string name, string by = "local", CancellationToken cancel = default)
    {
        var written = await core.WriteAsync(
            draft =>
            {
                var peer = PeeringRules.Named(draft.Snapshot, name);
                draft.Delete(Kinds.Peer.Key(peer.Id));
                draft.Release(Keys.PeerSecret(peer.Id));
                draft.Mark(Keys.RemovedPeer(peer), peer.Name);
                return peer;
            }, cancel);
        core.Record(Kinds.Peer, "remove", name, by, written.Revision);
        await ForgetPeerAsync(name, by, cancel);
        return written;
    }

    /// <summary>Writes nothing if the peer is gone, or stays as it is.</summary>
    internal async Task ChangeAsync(string id, Func<Snapshot, Peer, Peer> change, CancellationToken cancel)
    {
        var written = await core.WriteAsync(
            draft =>
            {
                if (!draft.Snapshot.Peers.TryGetValue(id, out var before))
                    return null;
                var after = change(draft.Snapshot, before);
                if (after != before && Text(after) != Text(before))
                    draft.Put(after);
                return (after.Silence is null) == (before.Silence is null) ? null : after;
            }, cancel);
        if (written.Value is { } peer)
            core.Record(Kinds.Peer, peer.Silence is null ? "heard" : "silent", peer.Name, "registry", written.Revision,
                peer.Silence?.Reason ?? "the peer's managers are reachable again");

        static string Text(Peer peer) => JsonSerializer.Serialize(peer, OverlayNetJson.Default.Peer);
    }

    /// <summary>Gives imports and fail-overs the servers that a peer offers now.</summary>
    internal Task FollowOfferAsync(string peer, IEnumerable<OfferedService> services, CancellationToken cancel)
    {
        var offered = services.ToDictionary(service => service.Export);
        return ChangePeeringsAsync(peering => peering.Remotes.All(remote => ReferenceEquals(Followed(remote), remote))
            ? peering
            : peering with { Remotes = [.. peering.Remotes.Select(Followed)] }, cancel);

        RemoteService Followed(RemoteService remote)
        {
            var (_, servers, panic) = offered.GetValueOrDefault(remote.Export) ?? new(remote.Export, [], false);
            return remote.Peer != peer || (remote.Panic == panic && remote.Servers.SequenceEqual(servers))
                ? remote
                : remote with { Servers = servers, Panic = panic };
        }
    }

    private async Task ForgetPeerAsync(string name, string by, CancellationToken cancel)
    {
        foreach (var import in core.Current.Services.Values.Where(service => service.Peering is { Imported: true }
            && PeeringRules.Concerns(service, name) && core.Current.BackendsOf(service).Own.All.Count == 0))
            await serviceRegistry.RemoveAsync(import.Id, null, force: false, by, cancel);
        await ChangePeeringsAsync(peering =>
        {
            var remotes = peering.Remotes.Where(remote => remote.Peer != name).ToList();
            if (remotes.Count == peering.Remotes.Count && !peering.ExportedTo.Contains(name))
                return peering;
            return PeeringRules.NullIfEmpty((remotes.Count == 0 ? new ServicePeering() : peering) with
            {
                Remotes = remotes,
                ExportedTo = [.. peering.ExportedTo.Except([name])],
            });
        }, cancel);
    }

    /// <param name="change">Gives the same object for what stays as it is.</param>
    private async Task ChangePeeringsAsync(Func<ServicePeering, ServicePeering?> change, CancellationToken cancel)
    {
        var changing = core.Current.Services.Values.Where(service => service.Peering is { } was && !ReferenceEquals(change(was), was));
        foreach (var some in changing.Chunk(RegistryCore.MaxChunk))
        {
            await core.WriteAsync(
                draft =>
                {
                    foreach (var seen in some)
                    {
                        if (draft.Snapshot.Services.GetValueOrDefault(seen.Id) is { Peering: { } peering } service)
                            ExportPlans.Put(draft, service with { Peering = change(peering) });
                    }
                    return true;
                }, cancel);
        }
    }
}
