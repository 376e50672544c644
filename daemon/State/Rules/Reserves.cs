using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Which addresses stay with a node after their endpoint is removed. Managers and the node apply the same rules, which lets the node
/// reuse such an address however old its snapshot is. Pure.
/// </summary>
internal static class Reserves
{
    /// <summary>Among <see cref="Node.Features"/>: as an agent the daemon releases reservations, and as a manager it makes them.</summary>
    public const string Feature = "address-reserve";

    /// <summary>Endpoints that earlier releases created for a runtime have one of these labels, and no restart name.</summary>
    private static readonly string[] RuntimeLabelKeys =
        [RuntimeLabels.DockerEndpoint, "overlaynet.cni.container", "overlaynet.netavark.container"];

    /// <summary>False while the node or any manager runs an earlier release. A manager without a version has only just joined.</summary>
    public static bool IsEnabled(Snapshot snapshot, string nodeId) =>
        snapshot.Nodes.GetValueOrDefault(nodeId)?.Features.Contains(Feature) == true
        && snapshot.Managers.All(node => node.Version.Length == 0 || node.Features.Contains(Feature));

    public static bool BelongsToRuntime(Endpoint endpoint) => RuntimeLabelKeys.Any(endpoint.Labels.ContainsKey);

    /// <summary>Whether the endpoint's container may start again, so that its addresses are reserved when it is removed.</summary>
    public static bool IsRestartable(Endpoint endpoint) => endpoint.RestartName is not null || BelongsToRuntime(endpoint);

    /// <summary>A node's reservations, oldest first.</summary>
    /// <param name="networkId">Null: in all networks.</param>
    public static List<Reservation> Of(Snapshot snapshot, string nodeId, string? networkId = null) =>
    [
        .. snapshot.Reservations.Values.Where(one => one.NodeId == nodeId && (networkId is null || one.NetworkId == networkId))
            .OrderBy(one => one.CreatedAtUnixMs).ThenBy(one => one.Id, StringComparer.Ordinal),
    ];

    /// <summary>The addresses that are reserved for a node's own endpoint.</summary>
    public static (IPAddress? Address4, IPAddress? Address6) NodeAddresses(Snapshot snapshot, string nodeId, string networkId)
    {
        var own = Of(snapshot, nodeId, networkId).Where(one => one.ForNode).Select(one => one.Address).ToList();
        return (own.Find(address => Prefixes.Bits(address) == 32), own.Find(address => Prefixes.Bits(address) == 128));
    }

    /// <summary>The node's own endpoint as it is, or as a manager will create it from the reserve; null: neither exists.</summary>
    public static Endpoint? NodeEndpoint(Snapshot snapshot, Node node, Network network) =>
        snapshot.NodeEndpoint(node.Id, network.Id)
        ?? (NodeAddresses(snapshot, node.Id, network.Id) is var (address4, address6)
            && address4 is null == network.Subnet4 is null && address6 is null == network.Subnet6 is null
                ? NewNodeEndpoint(node, network, address4, address6)
                : null);

    public static Endpoint NewNodeEndpoint(Node node, Network network, IPAddress? address4, IPAddress? address6) => new()
    {
        Id = Snapshot.NodeEndpointId(node.Id, network.Id),
        Name = $"node-{node.Name}",
        Kind = EndpointKind.Node,
        NodeId = node.Id,
        NetworkId = network.Id,
        Address4 = address4,
        Address6 = address6,
        Mac = MacAddresses.Derive(network.Id, (address4 ?? address6)!),
        State = EndpointState.Healthy,
        Interface = "",
    };

    public static IEnumerable<IPAddress> AddressesOf(Endpoint endpoint) =>
        new[] { endpoint.Address4, endpoint.Address6 }.OfType<IPAddress>();
}
