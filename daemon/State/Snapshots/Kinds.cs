using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>The kinds of objects in the registry. docs/develop/internals/architecture.md shows how to add one.</summary>
public static class Kinds
{
    public static readonly ObjectKind<Node> Node = new("node", OverlayNetJson.Default.Node, node => node.Id,
        (change => change.Node, node => new() { Node = node }), (whole => whole.Nodes, (whole, all) => whole with { Nodes = all }))
    {
        NameOf = node => node.Name,
    };

    public static readonly ObjectKind<Network> Network = new("network", OverlayNetJson.Default.Network, network => network.Id,
        (change => change.Network, network => new() { Network = network }),
        (whole => whole.Networks, (whole, all) => whole with { Networks = all }))
    {
        NameOf = network => network.Name,
    };

    public static readonly ObjectKind<Service> Service = new("service", OverlayNetJson.Default.Service, service => service.Id,
        (change => change.Service, service => new() { Service = service }),
        (whole => whole.Services, (whole, all) => whole with { Services = all }))
    {
        NameOf = service => service.Name,
        NetworkOf = service => service.NetworkId,
    };

    public static readonly ObjectKind<Endpoint> Endpoint = new("endpoint", OverlayNetJson.Default.Endpoint, endpoint => endpoint.Id,
        (change => change.Endpoint, endpoint => new() { Endpoint = endpoint }),
        (whole => whole.Endpoints, (whole, all) => whole with { Endpoints = all }))
    {
        NameOf = endpoint => endpoint.Name,
        NetworkOf = endpoint => endpoint.NetworkId,
    };

    public static readonly ObjectKind<FloatingVip> Vip = new("vip", OverlayNetJson.Default.FloatingVip, vip => vip.Id,
        (change => change.Vip, vip => new() { Vip = vip }), (whole => whole.Vips, (whole, all) => whole with { Vips = all }))
    {
        NameOf = vip => vip.Name,
    };

    /// <summary>Which node holds a set of floating VIPs.</summary>
    public static readonly ObjectKind<VipHolder> VipHolder = new("vip-holder", OverlayNetJson.Default.VipHolder, holder => holder.Set,
        (change => change.VipHolder, holder => new() { VipHolder = holder }),
        (whole => whole.VipHolders, (whole, all) => whole with { VipHolders = all }));

    /// <summary>Another cluster.</summary>
    public static readonly ObjectKind<Peer> Peer = new("peer", OverlayNetJson.Default.Peer, peer => peer.Id,
        (change => change.Peer, peer => new() { Peer = peer }),
        (whole => whole.Peers, (whole, all) => whole with { Peers = all is [] ? null : all }));

    /// <summary>An address in a node's reserve.</summary>
    public static readonly ObjectKind<Reservation> Reservation = new("reservation", OverlayNetJson.Default.Reservation, one => one.Id,
        (change => change.Reservation, reservation => new() { Reservation = reservation }),
        (whole => whole.Reservations, (whole, all) => whole with { Reservations = all is [] ? null : all }));

    /// <summary>One entry of the health summary. No plan depends on it.</summary>
    public static readonly ObjectKind<HealthRecord> Health = new("health", OverlayNetJson.Default.HealthRecord, record => record.Id,
        (change => change.Health, record => new() { Health = record }),
        (whole => whole.Health, (whole, all) => whole with { Health = all is [] ? null : all }));

    /// <summary>An instance in the Consul catalog. No plan depends on it.</summary>
    public static readonly ObjectKind<Registration> Registration = new("registration", OverlayNetJson.Default.Registration, one => one.Id,
        (change => change.Registration, one => new() { Registration = one }),
        (whole => whole.Registrations, (whole, all) => whole with { Registrations = all is [] ? null : all }))
    {
        NameOf = one => one.Name.ToLowerInvariant(),
    };

    /// <summary>A read-only token for the Consul API. Only one that is not revoked has its name to itself.</summary>
    public static readonly ObjectKind<CatalogToken> CatalogToken = new("catalog-token", OverlayNetJson.Default.CatalogToken, one => one.Id,
        (change => change.CatalogToken, one => new() { CatalogToken = one }),
        (whole => whole.CatalogTokens, (whole, all) => whole with { CatalogTokens = all is [] ? null : all }))
    {
        NameOf = one => one.Name,
    };

    /// <summary>Each kind comes after the kinds that its objects refer to.</summary>
    public static readonly ObjectKind[] All =
        Numbered(Node, Network, Service, Endpoint, Vip, VipHolder, Peer, Reservation, Health, Registration, CatalogToken);

    internal static ObjectKind<T> Of<T>() where T : class => All.OfType<ObjectKind<T>>().Single();

    private static ObjectKind[] Numbered(params ObjectKind[] kinds)
    {
        foreach (var (index, kind) in kinds.Index())
            kind.Index = index;
        return kinds;
    }
}
