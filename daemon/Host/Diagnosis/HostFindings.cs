using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Machine;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>What the cluster needs and this host cannot give.</summary>
internal static class HostFindings
{
    public static IEnumerable<Finding> Of(NodeAgent agent) => agent.IsWitness ? [] : [.. Mtus(agent), .. Peerings(agent), .. Nat(agent)];

    /// <summary>A host may send from any of its addresses, so only one that it does not have proves a translation.</summary>
    public static IEnumerable<Finding> Nat(NodeAgent agent)
    {
        var self = agent.Membership;
        if (agent.Heartbeat.SeenAddress is not { } seen || seen.AddressFamily != self.Address.AddressFamily
            || (self.LocalAddress is null && RouteAddresses.HostHas(seen)))
            yield break;
        yield return new Finding
        {
            Severity = "warning",
            Check = "host.nat",
            Object = self.NodeName,
            Message = $"the manager sees this node at {seen}, but the node advertises {self.Address}; " +
                "other nodes exchange VXLAN packets only with the advertised address",
            Remedy = RouteAddresses.HostHas(seen)
                ? "there is no NAT between the two, so advertise public addresses on all nodes of this site or on none"
                : $"if a 1:1 NAT gives this host that address, set 'node.advertiseAddress: {seen}' and restart the daemon; " +
                    "behind any other NAT, connect the nodes by a VPN",
        };
    }

    private static IEnumerable<Finding> Mtus(NodeAgent agent) =>
        from network in agent.Follower.Current.Networks.Values
        let mtu = agent.MtuOf(network)
        let excess = mtu - OverlayMtu.Of(agent.Membership.Address, agent.HostMtu, network.Encrypted)
        let isMinimum = network.Subnet6 is not null && mtu == OverlayMtu.MinIPv6
        // IPv6's minimum is carried in fragments, except by VXLAN over IPv6.
        where excess > 0 && !(isMinimum && (network.Encrypted || Prefixes.Bits(agent.Membership.Address) == 32))
        select new Finding
        {
            Severity = "error",
            Check = "host.underlay",
            Object = network.Name,
            Message = $"the network's MTU {mtu} plus the encapsulation overhead exceeds the underlay's MTU {agent.HostMtu}",
            Remedy = $"re-create the network without {(isMinimum ? "--subnet6" : "--mtu")}, or raise the underlay's MTU " +
                $"to {agent.HostMtu + excess}",
        };

    private static IEnumerable<Finding> Peerings(NodeAgent agent) =>
        from peer in agent.Follower.Current.Peers.Values
        where !HostIPv6.IsInKernel
        select new Finding
        {
            Severity = "warning",
            Check = "host.ipv6",
            Object = peer.Name,
            Message = $"this node exchanges no traffic with peer cluster {peer.Name}, because its kernel has no IPv6",
            Remedy = "boot this host without ipv6.disable=1; IPv6 may stay disabled by sysctl",
        };
}
