using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>Who reads the catalog: what it may see, and which addresses it can connect to. Pure.</summary>
/// <param name="NodeId">The node that it asks.</param>
internal sealed record CatalogClient(string NodeId = "")
{
    /// <summary>The names of a container's networks, the preferred one first; null: the client is a host.</summary>
    public IReadOnlyList<string>? Networks { get; init; }

    /// <summary>It reaches nothing but its <see cref="Networks"/>.</summary>
    public bool IsInternal { get; init; }

    /// <summary>The networks that its token is limited to; null: it has no limit.</summary>
    public IReadOnlyList<string>? Allowed { get; init; }

    /// <summary>The container that connects from an address in a network. An unknown one counts as being on that network only.</summary>
    public static CatalogClient ContainerAt(Snapshot snapshot, string nodeId, string networkId, IPAddress? address)
    {
        var local = snapshot.BackendsOn(nodeId).ToList();
        var key = local.Find(one => one.Endpoint.NetworkId == networkId && one.Addresses.Contains(address))?.Endpoint.ContainerKey();
        var networks = local.Where(one => one.Endpoint.ContainerKey() == key).Select(one => one.Endpoint.NetworkId).Union([networkId])
            .Select(snapshot.Networks.GetValueOrDefault).OfType<Network>()
            .OrderBy(network => network.Internal).ThenBy(network => network.Name, StringComparer.Ordinal).ToList();
        return new(nodeId) { Networks = networks.ConvertAll(network => network.Name), IsInternal = networks.All(one => one.Internal) };
    }

    /// <param name="network">Null: what belongs to no network, such as a host service.</param>
    public bool MayRead(Network? network) => Allowed is null || (network is not null && Allowed.Contains(network.Name));

    /// <summary>Of a container's addresses, the client gets the one in the network with the lowest rank.</summary>
    /// <returns>Null: the client cannot reach the network.</returns>
    public int? RankOf(Snapshot snapshot, Network network) => Networks is not null
        ? Networks.Index().Where(own => own.Item == network.Name).Select(own => (int?)own.Index).FirstOrDefault()
        : LocalNetworks.HasHostAccess(snapshot, NodeId, network) ? 0
        // It may be another host, with routes of its own.
        : network.Internal ? null : 1;
}
