using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Managers;

/// <summary>Makes a backup from a node's copy of the registry, which has the objects but neither index keys nor secrets. Pure.</summary>
internal static class CachedCopy
{
    private static readonly string[] FromStore =
    [
        Keys.Cluster, Keys.Lineage, Keys.LastVni, Keys.SecretPrefix, Keys.PeerTokenPrefix, Keys.RemovedNodePrefix, Keys.RemovedPeerPrefix,
        Keys.RemovedExportPrefix,
    ];

    /// <param name="store">Gives what only managers have.</param>
    /// <param name="node">The name of the node that has the copy.</param>
    /// <param name="changes">Gets what cannot be taken from the copy.</param>
    public static BackupFile ToBackup(Snapshot copy, BackupFile store, string node, DateTimeOffset now, List<string> changes)
    {
        var stored = store.ToState();
        var draft = new Draft(new RegistryState(), now.ToUnixTimeMilliseconds(), TimeSpan.Zero);
        var peers = copy.Peers.Values.ToLookup(peer => stored.Snapshot.Peers.GetValueOrDefault(peer.Id)?.SecretHash == peer.SecretHash);
        changes.AddRange(peers[false].Select(peer => $"peer {peer.Name} is left out, because its secret is lost; add it again"));
        PutAll(draft, peers[true]);
        PutAll(draft, copy.Nodes.Values);
        PutAll(draft, copy.Networks.Values);
        PutAll(draft, copy.Services.Values);
        PutAll(draft, copy.Endpoints.Values);
        PutAll(draft, copy.Vips.Values);
        PutAll(draft, copy.Reservations.Values);
        PutAll(draft, copy.Registrations.Values);
        PutAll(draft, copy.CatalogTokens.Values);
        PutAll(draft, copy.Health.Values);
        foreach (var (key, owner) in IndexOf(copy))
            draft.Mark(key, owner);
        if (copy.Networks.Values.Where(network => !network.VniGiven).Select(network => network.Vni).DefaultIfEmpty().Max() is var last
            && last > stored.LastVni)
            draft.Mark(Keys.LastVni, Names.Text(last));
        // The record of how the copy's generation began is lost, so a copy from any earlier one may have changes that it lacks.
        if (copy.Incarnation > store.Header.Incarnation)
            draft.Mark(Keys.Lineage, JsonSerializer.Serialize(
                stored.Lineage.Then(new(copy.Incarnation, new(0, 0, new Dictionary<string, long>()))), RegistryJson.Default.Lineage));

        // The holders of floating VIPs have gone on renewing their leases in the store.
        var sets = copy.Vips.Values.Select(vip => vip.LeaseSet).ToList();
        HashSet<string> kept =
            [.. sets.Select(Keys.Lease), .. sets.Select(Kinds.VipHolder.Key), .. peers[true].Select(peer => Keys.PeerSecret(peer.Id))];
        var rest = store.Content
            .Where(put => kept.Contains(put.Key) || FromStore.Any(prefix => put.Key.StartsWith(prefix, StringComparison.Ordinal)));
        // A copy knows only its last timeline, so one from any other may have changes that it lacks.
        var history = copy.Position.History is not { } name ? null
            : new HistorySummary(copy.Incarnation, copy.Revision, new Dictionary<string, long> { [Timelines.TimelineOf(name)] = 0 });
        var header = new BackupHeader(BackupFile.FormatName, store.Header.ClusterId, copy.Incarnation, copy.Revision, now, node, false);
        return new(header with { History = history }, StoreReplacement.With(rest, draft.ToTransaction().Puts));
    }

    private static void PutAll<T>(Draft draft, IEnumerable<T> objects) where T : class
    {
        foreach (var value in objects)
            draft.Put(value);
    }

    /// <summary>The keys that keep names and addresses unique, with their owners.</summary>
    private static IEnumerable<(string Key, string Owner)> IndexOf(Snapshot copy)
    {
        static IEnumerable<(string, string)> Owned(string id, params IEnumerable<string> keys) => keys.Select(key => (key, id));
        static IEnumerable<(string, string)> Addresses(string ownerKey, string networkId, params IPAddress?[] addresses) =>
            Owned(ownerKey, addresses.OfType<IPAddress>().Select(address => Keys.Address(networkId, address)));
        var (services, endpoints) = (copy.Services.Values, copy.Endpoints.Values);
        return
        [
            .. copy.Nodes.Values.SelectMany(one => Owned(one.Id, Keys.NodeName(one.Name), Keys.NodeAddress(one.Address))),
            .. copy.Networks.Values.SelectMany(one => Owned(one.Id, Keys.NetworkName(one.Name), Keys.Vni(one.Vni))),
            .. services.SelectMany(one => Owned(one.Id, ServiceRegistry.IndexKeys(one))),
            .. services.SelectMany(one => Addresses(Kinds.Service.Key(one.Id), one.NetworkId, one.Vip4, one.Vip6)),
            .. copy.Reservations.Values.SelectMany(one => Addresses(Kinds.Reservation.Key(one.Id), one.NetworkId, one.Address)),
            .. endpoints.SelectMany(one => Addresses(Kinds.Endpoint.Key(one.Id), one.NetworkId, one.Address4, one.Address6)),
            .. endpoints.Where(one => copy.Networks.TryGetValue(one.NetworkId, out var network) && EndpointPlans.IsClaimed(network, one))
                .Select(one => (Keys.Mac(one.NetworkId, one.Mac), one.Id)),
            .. endpoints.Where(one => one.Kind == EndpointKind.Container).Select(one =>
            (Keys.EndpointName(one.NetworkId, one.Name), one.Id)),
            .. copy.Vips.Values.SelectMany(one => Owned(one.Id, Keys.VipName(one.Name), Keys.VipVrid(one.Interface, one.Vrid))),
            .. copy.Vips.Values.SelectMany(one => Owned(one.Id, FloatingVipRules.AddressesOf(one).Select(Keys.VipAddress))),
        ];
    }
}
