using OverlayNet.Kernel;

namespace OverlayNet.Overlay;

/// <summary>Kernel settings of a network's namespace and of the host's.</summary>
internal static class NamespaceSysctls
{
    /// <summary>Before links are made: what they inherit, and what forwards between them.</summary>
    internal static readonly (string Name, string Value)[] Network =
    [
        // Ports of the bridge need no addresses of their own; the links that need IPv6 switch it on.
        ("net/ipv6/conf/default/disable_ipv6", "1"),
        // For the resolver's address. The kernel argument ipv6.disable_ipv6=1 turns it off in every new namespace.
        ("net/ipv6/conf/lo/disable_ipv6", "0"),
        // Bridged frames must not pass the netfilter of the IP layer: it costs, and it would drop what it takes for martians.
        ("net/bridge/bridge-nf-call-iptables", "0"),
        ("net/bridge/bridge-nf-call-ip6tables", "0"),
        ("net/bridge/bridge-nf-call-arptables", "0"),
        ("net/ipv4/ip_forward", "1"),
        ("net/ipv6/conf/all/forwarding", "1"),
        // Packets of the subnet come in by the bridge while the subnet's route leads through the node's own link.
        ("net/ipv4/conf/all/rp_filter", "0"),
        ("net/ipv4/conf/default/rp_filter", "0"),
        // A virtual IP that is local here may be the source of what comes back in.
        ("net/ipv4/conf/all/accept_local", "1"),
        // The bridge answers for the gateway, the node's own link for the node, neither for the other's.
        ("net/ipv4/conf/all/arp_ignore", "1"),
        ("net/ipv4/conf/all/arp_announce", "2"),
        .. Inherited("all"),
        ("net/ipv4/conf/all/send_redirects", "0"),
        ("net/ipv4/conf/default/send_redirects", "0"),
        // UDP to a port that a service lacks is refused here, by default once a second for each client. icmp_msgs_per_sec still applies.
        ("net/ipv4/icmp_ratelimit", "0"),
        ("net/ipv6/icmp/ratelimit", "0"),
    ];

    /// <summary>Connections with one half closed last as long as others.</summary>
    internal static readonly (string Name, string Value)[] HalfClosed = [(Sysctl.HalfClosed, Sysctl.HalfClosedSeconds)];

    /// <summary>Of a link of ours that has addresses.</summary>
    internal static (string Name, string Value)[] AddressedLink(string link) =>
    [
        // Before IPv6 is switched on: a link-local address that is still being checked cannot ask for neighbours.
        ($"net/ipv6/conf/{link}/accept_dad", "0"),
        ($"net/ipv6/conf/{link}/disable_ipv6", "0"),
        ($"net/ipv6/conf/{link}/accept_ra", "0"),
        ($"net/ipv4/conf/{link}/rp_filter", "0"),
        ($"net/ipv4/conf/{link}/send_redirects", "0"),
        // The higher one of this and 'all' applies, and 2 would ignore every request for the gateway's /32.
        ($"net/ipv4/conf/{link}/arp_ignore", "0"),
        .. Inherited(link),
    ];

    /// <summary>A new namespace copies the host's IPv4 settings, and these are on if either the link or 'all' has them.</summary>
    private static (string Name, string Value)[] Inherited(string link) =>
    [
        // The bridge answers for the gateway, although the route to the subnet leads through the node's own link.
        ($"net/ipv4/conf/{link}/arp_filter", "0"),
        ($"net/ipv4/conf/{link}/proxy_arp", "0"),
    ];

    /// <summary>
    /// Sizes of the neighbour tables, which all namespaces share and only the first may set: permanent entries are not
    /// counted, those of containers among themselves are.
    /// </summary>
    internal static readonly (string Name, string Value)[] NeighbourLimits =
    [
        ("net/ipv4/neigh/default/gc_thresh3", "65536"),
        ("net/ipv4/neigh/default/gc_thresh2", "49152"),
        ("net/ipv4/neigh/default/gc_thresh1", "8192"),
        ("net/ipv6/neigh/default/gc_thresh3", "65536"),
        ("net/ipv6/neigh/default/gc_thresh2", "49152"),
        ("net/ipv6/neigh/default/gc_thresh1", "8192"),
    ];

    /// <summary>Those of the settings that differ in the calling thread's namespace; what the kernel lacks is left out.</summary>
    internal static List<(string Name, string Value)> Different(IEnumerable<(string Name, string Value)> wanted) =>
        [.. wanted.Where(setting => Sysctl.Read(setting.Name) is { } value && value != setting.Value)];
}
