using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Sync;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>What the cluster needs and this host cannot give.</summary>
internal sealed class HostFindings(
    NodeContext local, DaemonOptions options, HostWatch host, Heartbeat heartbeat, HostSysctls sysctls,
    IReadOnlyList<KernelFeature> features)
{
    public IEnumerable<Finding> Underlay() => local.IsWitness ? [] : [.. Mtus(), .. Peerings(), .. Nat()];

    /// <summary>A host may send from any of its addresses, so only one that it does not have proves a translation.</summary>
    public IEnumerable<Finding> Nat()
    {
        var self = local.Membership;
        if (heartbeat.SeenAddress is not { } seen || seen.AddressFamily != self.Address.AddressFamily
            || (self.LocalAddress is null && RouteAddresses.HostHas(seen)))
            yield break;
        yield return DoctorChecks.HostNat.Found(self.NodeName,
            $"the manager sees this node at {seen}, but the node advertises {self.Address}; " +
                "other nodes exchange VXLAN packets only with the advertised address",
            null,
            RouteAddresses.HostHas(seen)
                ? "there is no NAT between the two, so advertise public addresses on all nodes of this site or on none"
                : $"if a 1:1 NAT gives this host that address, set 'node.advertiseAddress: {seen}' and restart the daemon; " +
                    "behind any other NAT, connect the nodes by a VPN");
    }

    private IEnumerable<Finding> Mtus() =>
        from network in local.Follower.Current.Networks.Values
        let mtu = host.MtuOf(network)
        let excess = mtu - OverlayMtu.Of(local.Membership.Address, host.Current.Mtu, network.Encrypted)
        let isMinimum = network.Subnet6 is not null && mtu == OverlayMtu.MinIPv6
        // IPv6's minimum is carried in fragments, except by VXLAN over IPv6.
        where excess > 0 && !(isMinimum && (network.Encrypted || Prefixes.Bits(local.Membership.Address) == 32))
        select DoctorChecks.HostUnderlay.Found(network.Name,
            $"the network's MTU {mtu} plus the encapsulation overhead exceeds the underlay's MTU {host.Current.Mtu}", null,
            $"re-create the network without {(isMinimum ? "--subnet6" : "--mtu")}, or raise the underlay's MTU " +
                $"to {host.Current.Mtu + excess}");

    private IEnumerable<Finding> Peerings() =>
        from peer in local.Follower.Current.Peers.Values
        where !HostIPv6.IsInKernel
        select DoctorChecks.HostIPv6.Found(peer.Name,
            $"this node exchanges no traffic with peer cluster {peer.Name}, because its kernel has no IPv6", null,
            "boot this host without ipv6.disable=1; IPv6 may stay disabled by sysctl");

    public IEnumerable<Finding> SearchDomains()
    {
        if (SearchList.Of([], local.Follower.Current.ClusterDomain, HostDns.Search(options.ResolvConf)).Omitted is [_, ..] omitted)
            yield return DoctorChecks.DnsSearchList.Found(local.Membership.NodeName,
                $"the host's search list is too long for musl and CNI containers, which do not get {string.Join(", ", omitted)}",
                null, "shorten the 'search' line of the host's resolv.conf, or use full names in those containers");
    }

    public IEnumerable<Finding> Features() => features
        .Where(feature => feature is { Required: true, Present: false } && !local.IsWitness)
        .Select(feature => DoctorChecks.KernelFeatures.Found(feature.Name,
            $"the kernel lacks the required feature {feature.Name}", null, feature.Otherwise));

    public IEnumerable<Finding> Forwarding()
    {
        var inherited = Overlay.Overlay.ForwardingSysctls.Where(sysctls.IsInherited).Select(name => name.Replace('/', '.')).ToList();
        if (options.InheritedForwarding != InheritedForwarding.Warn || inherited.Count == 0)
            yield break;
        yield return DoctorChecks.HostForwarding.Found(string.Join(", ", inherited),
            "IP forwarding is on for all traffic, so this host may route between its interfaces for anyone",
            "forwarding was on before OverlayNet was upgraded; the earlier release or another program turned it on",
            "set firewall.inheritedForwarding in overlaynetd.yaml and reload overlaynetd: 'keep' if this host is a router or " +
                "runs Docker, podman or libvirt; otherwise 'restrict'");
    }
}
