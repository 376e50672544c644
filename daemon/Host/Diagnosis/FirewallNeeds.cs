using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>The ports that this node's settings need open, including those of features and roles that it does not use yet.</summary>
internal static class FirewallNeeds
{
    /// <param name="address">The node's cluster address; null: it is not known before the node has joined.</param>
    public static FirewallReport Of(DaemonOptions options, IPAddress? address, Snapshot? snapshot, bool isWitness) => new()
    {
        ClusterInterface = address is null ? null : OnlyLink(address, snapshot?.Nodes.Values ?? []),
        ClusterSubnet = address is null ? null : SubnetOf(address),
        Members = snapshot?.Nodes.Values.OrderBy(node => node.Name, StringComparer.Ordinal).Select(node => $"{node.Address}").ToList(),
        Ports = isWitness ? [ApiPort(options, snapshot), .. EtcdPorts(options)] :
        [
            new("udp", options.VxlanPort, "VXLAN", ClusterOnly: true),
            ApiPort(options, snapshot),
            new("tcp", DaemonOptions.HoldAllPort(options.ApiPort), "floating VIP leases", ClusterOnly: true),
            .. EtcdPorts(options),
            new("udp", options.TunnelPort, "WireGuard", ClusterOnly: false),
            new("udp", options.TunnelPort + 1, "WireGuard", ClusterOnly: false),
        ],
        ResolverAddresses = [.. options.ResolverAddresses.Select(resolver => resolver.ToString())],
    };

    private static FirewallPort ApiPort(DaemonOptions options, Snapshot? snapshot) =>
        new("tcp", options.ApiPort, "API", ClusterOnly: snapshot?.Peers.IsEmpty != false);

    private static FirewallPort[] EtcdPorts(DaemonOptions options) => options.Store.Count > 0
        ? []
        : [new("tcp", options.EtcdClientPort, "etcd", ClusterOnly: true), new("tcp", options.EtcdPeerPort, "etcd", ClusterOnly: true)];

    private static string? SubnetOf(IPAddress address)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        return new RouteAddresses(socket).Dump().Find(entry => entry.Address.Equals(address)) is { } own
            ? Kernel.NetworkPrefix.Containing(address, own.PrefixLength).ToString()
            : null;
    }

    private static string? OnlyLink(IPAddress address, IEnumerable<Node> nodes)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        var addresses = new RouteAddresses(socket).Dump();
        var indexes = nodes.Select(node => HostFacts.AddressTowards(node.Address)).Append(address).OfType<IPAddress>().Distinct()
            .Select(source => addresses.Find(entry => entry.Address.Equals(source))?.Interface).Distinct().ToList();
        return indexes is [{ } index] && new RouteLinks(socket).Get(index) is { CarriesTraffic: true } link ? link.Name : null;
    }
}
