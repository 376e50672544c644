using System.Collections.Concurrent;
using System.Net;
using System.Runtime.CompilerServices;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Finds the networks and floating VIPs that would take a node's address. Creating one is refused, but a restore or rollback can bring
/// back one that was removed before the node joined. Planners leave the address to the node. Pure.
/// </summary>
internal static class NodeAddressClashes
{
    // Planners ask for every network at every change, and the nodes rarely change.
    private static readonly ConditionalWeakTable<object, ConcurrentDictionary<IPNetwork, Node?>> Cache = [];

    /// <returns>A node whose address is in one of the network's subnets; null: none.</returns>
    public static Node? In(Snapshot snapshot, Network network) => In(snapshot, network.Subnet4) ?? In(snapshot, network.Subnet6);

    /// <returns>A node that has one of the floating addresses as its own; null: none.</returns>
    public static Node? At(Snapshot snapshot, FloatingVip vip) => FloatingVipRules.AddressesOf(vip)
        .Select(address => In(snapshot, NetworkPrefix.Only(address))).FirstOrDefault(node => node is not null);

    public static IEnumerable<RestoreConflict> Of(Snapshot snapshot) => Enumerable.Concat(
        from network in snapshot.Networks.Values
        let node = In(snapshot, network)
        where node is not null
        orderby network.Name
        select RestoreConflicts.Of(network.Name,
            $"the subnet of network {network.Name} contains the address of node {node.Name}, so hosts get no route to the network",
            $"remove its services, then use 'overlaynet network rm {network.Name}', and create it with another subnet if it is needed"),
        from vip in snapshot.Vips.Values
        let node = At(snapshot, vip)
        where node is not null
        orderby vip.Name
        select RestoreConflicts.Of(vip.Name, $"floating VIP {vip.Name} has the address of node {node.Name}, so no node holds it",
            $"give it another address with 'overlaynet floating-vip update', or use 'overlaynet floating-vip rm {vip.Name}'"));

    private static Node? In(Snapshot snapshot, IPNetwork? prefix) => prefix is null ? null : Cache.GetOrCreateValue(snapshot.Nodes)
        .GetOrAdd(prefix.Value, (key, nodes) => nodes.Values.FirstOrDefault(node => key.Contains(node.Address)
            || key.Contains(node.HostAddress)), snapshot.Nodes);
}
