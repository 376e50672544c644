using System.Net;

namespace OverlayNet.Contracts;

/// <summary>
/// Names of kernel objects, derived from ids so that a successor finds what its predecessor made, and so that tools find them
/// where no daemon can be asked.
/// </summary>
public static class ObjectNames
{
    /// <summary>Links inside a network's namespace, as <c>overlay/</c> makes them.</summary>
    public const string Bridge = "br0", Tunnel = "vx0", NodeLink = "node0", NodePort = "node0p", IngressPort = "pub0p",
        VipPort = "vip0p", Uplink = "up0", PeerLinkPrefix = "peer";

    /// <summary>What the names of the host's links to networks start with.</summary>
    public const string TransitPrefix = "oe";

    /// <summary>The addresses of those links, to which the host translates published ports.</summary>
    public static readonly IPNetwork Transit4 = IPNetwork.Parse("169.254.64.0/18"), Transit6 = IPNetwork.Parse("fd6f:7665:726c:6179::/64");

    /// <summary>What ARP and ND answer for service VIPs: the same in every network and on every node.</summary>
    public const string VipMac = "0e:76:69:70:00:00";

    /// <summary>MACs and addresses by which nodes hand each other connections from outside: in no registry, the same in all
    /// networks.</summary>
    public static readonly IPNetwork IngressNodes4 = IPNetwork.Parse("240.0.0.0/4"),
        IngressNodes6 = IPNetwork.Parse("fd6f:7665:726c:6e6f::/64");

    /// <inheritdoc cref="IngressNodes4"/>
    public const ulong IngressMacs = 0x0e6f_0000_0000;

    private const int ShortIdLength = 6;

    // 15 octets fit a link name (IFNAMSIZ - 1).
    private const int VethIdLength = 12;

    /// <param name="mac">Its 48 bits.</param>
    public static bool IsIngressNode(ulong mac) => (mac & ~0xffff_fffful) == IngressMacs;

    public static bool IsTransit(IPAddress address) => Transit4.Contains(address) || Transit6.Contains(address);

    public static bool IsIngressNode(IPAddress address) => IngressNodes4.Contains(address) || IngressNodes6.Contains(address);

    /// <summary>The part of a node's id that its kernel objects carry, so that several daemons on one machine never collide.</summary>
    public static string ShortId(string nodeId) => nodeId[..Math.Min(ShortIdLength, nodeId.Length)];

    /// <summary>What the names of all of a node's namespaces begin with.</summary>
    public static string NetnsPrefix(string nodeId) => $"on-{ShortId(nodeId)}-";

    /// <summary>The network's own namespace on a node: <c>on-NODE-NETWORK</c>.</summary>
    public static string Netns(string nodeId, Network network) => NetnsPrefix(nodeId) + network.Name;

    /// <summary>The host's end of the network's <see cref="Uplink"/>.</summary>
    public static string TransitLink(string nodeId, Network network) => $"{TransitPrefix}{ShortId(nodeId)}{network.Vni:x6}";

    /// <summary>The namespace of a node's WireGuard devices. No network's name has an underscore.</summary>
    public static string TunnelNetns(string nodeId) => NetnsPrefix(nodeId) + "_tunnel";

    /// <summary>Keys take turns at two devices.</summary>
    public static string TunnelDevice(string nodeId, int generation) => $"ow{ShortId(nodeId)}-{generation % 2}";

    /// <summary>The bridge port of an endpoint, inside the network's namespace.</summary>
    public static string HostVeth(Endpoint endpoint) => $"ve{endpoint.Id[..Math.Min(VethIdLength, endpoint.Id.Length)]}";

    /// <summary>The container's end of that pair, in the host's namespace until a runtime takes it.</summary>
    public static string HandOver(Endpoint endpoint) => $"od{endpoint.Id[..Math.Min(VethIdLength, endpoint.Id.Length)]}";
}
