using System.Net;
using OverlayNet.Kernel;

namespace OverlayNet.Overlay;

/// <summary>The overlay networks one node shall have: desired state, as plain immutable data.</summary>
public sealed record OverlayConfig
{
    /// <summary>Part of the ownership mark of everything we make, so that two clusters on one machine never touch each other's.</summary>
    public required string ClusterId { get; init; }

    /// <summary>This node's id; part of the ownership mark.</summary>
    public required string NodeId { get; init; }

    /// <summary>The part of the node's id that names of kernel objects carry; at most six characters.</summary>
    public required string NodeShortId { get; init; }

    /// <summary>This node's VTEP; its family is the underlay's.</summary>
    public required IPAddress UnderlayAddress { get; init; }

    /// <summary>MTU of the underlay interface in bytes.</summary>
    public int UnderlayMtu { get; init; } = 1500;

    /// <summary>UDP port of VXLAN, the same on every node.</summary>
    public int VxlanPort { get; init; } = 4789;

    /// <summary>Addresses that the node's resolver has in every network's namespace besides the gateway: the same on all nodes and
    /// networks.</summary>
    public IReadOnlyList<IPAddress> ResolverAddresses { get; init; } = [];

    public IReadOnlyList<OverlayNetwork> Networks { get; init; } = [];

    /// <summary>Null: nothing needs it, or the node cannot encrypt.</summary>
    public TunnelConfig? Tunnel { get; init; }

    /// <summary>Null: this node is not a member of one, and VXLAN is not filtered.</summary>
    public ClusterMembers? Cluster { get; init; }

    public TunnelOnlyRanges TunnelOnly { get; init; } = TunnelOnlyRanges.None;

    /// <summary>Forwarding that was on when an earlier release ran here is limited to our traffic.</summary>
    public bool RestrictsInheritedForwarding { get; init; }

    /// <summary>False: the kernel has no netdev family of nftables, so containers can use each other's addresses.</summary>
    public bool FiltersAddresses { get; init; } = true;

    /// <summary>False: the kernel cannot have the <see cref="ReturnPath"/>.</summary>
    public bool HasReturnPath { get; init; } = true;

    /// <summary>False: IPv6 is disabled on the host's interfaces, and stays inside the networks.</summary>
    public bool HostUsesIPv6 { get; init; } = true;
}

/// <summary>What the host's firewall needs to know about the cluster.</summary>
/// <param name="OtherNodes">The cluster addresses of all other members, in any state.</param>
public sealed record ClusterMembers(IReadOnlySet<IPAddress> OtherNodes)
{
    public bool Equals(ClusterMembers? other) =>
        ReferenceEquals(this, other) || (other is not null && OtherNodes.SetEquals(other.OtherNodes));

    public override int GetHashCode() => OtherNodes.Count;
}

/// <summary>One overlay network on this node.</summary>
public sealed record OverlayNetwork
{
    public required string Name { get; init; }

    /// <summary>Name of the network's own namespace in <c>/run/netns</c>: <c>on-NODE-NETWORK</c>.</summary>
    public required string Netns { get; init; }

    /// <summary>VXLAN network identifier, 1..2^24-1.</summary>
    public required int Vni { get; init; }
    public IPNetwork? Subnet4 { get; init; }
    public IPNetwork? Subnet6 { get; init; }

    /// <summary>The same on every node; never the source of anything.</summary>
    public IPAddress? Gateway4 { get; init; }

    /// <inheritdoc cref="Gateway4"/>
    public IPAddress? Gateway6 { get; init; }

    /// <summary>The bridge's MAC, the same on every node.</summary>
    public required MacAddress GatewayMac { get; init; }

    /// <summary>What this node originates inside the network comes from here; null: it originates nothing.</summary>
    public NodeEndpoint? Node { get; init; }

    /// <summary>
    /// What the node leads in from outside comes from here on other nodes: addresses that are the same in all networks and stay when its
    /// last container here goes. Null: nothing is published.
    /// </summary>
    public NodeEndpoint? Ingress { get; init; }

    /// <summary>Bytes; 0: the underlay's less the encapsulation (<see cref="OverlayMtu"/>).</summary>
    public int Mtu { get; init; }

    /// <summary>The largest packet that reaches every node in one piece, where that is less than <see cref="Mtu"/>.</summary>
    public int? PathMtu { get; init; }

    /// <summary>No way to the outside: no default route in containers, no NAT.</summary>
    public bool Internal { get; init; }

    /// <summary>
    /// Processes of the host itself reach the network's addresses: by a route through the transit. At most one of several
    /// networks with the same subnet has this.
    /// </summary>
    public bool HostAccess { get; init; }

    /// <summary>It has a link to the host. In an internal network, only replies leave by it.</summary>
    internal bool HasTransit => !Internal || HostAccess;

    /// <summary>The node's name servers that are in an overlay subnet, but have to be reached outside.</summary>
    public IReadOnlyList<IPAddress> Bypassed { get; init; } = [];

    /// <summary>A container of this node publishes ports on the host through this network.</summary>
    public bool PublishesContainerPorts { get; init; }

    /// <summary>Carried by the tunnel. Without one it is taken down rather than carried in the clear.</summary>
    public bool Encrypted { get; init; }

    /// <summary>The VTEPs of this encrypted network are IPv4 addresses.</summary>
    public bool TunnelUsesIPv4 { get; init; }

    /// <summary>One for each cluster that the network exports to or imports from.</summary>
    public IReadOnlyList<PeerLink> PeerLinks { get; init; } = [];

    /// <summary>Containers on this node.</summary>
    public IReadOnlyList<LocalEndpoint> Endpoints { get; init; } = [];

    /// <summary>Null: other nodes reach all of <see cref="Endpoints"/>.</summary>
    public InboundBlock? Blocked { get; init; }

    /// <summary>Null: every connection is allowed, and none is recorded.</summary>
    public PolicyConfig? Policy { get; init; }

    /// <summary>Null: all egress leaves from the node's own address.</summary>
    public EgressConfig? Egress { get; init; }

    /// <summary>The floating VIPs among those of <see cref="Egress"/> that this node may hold.</summary>
    public IReadOnlyList<EgressExit> Exits { get; init; } = [];

    /// <summary>The other nodes that get a copy of each multicast and broadcast datagram; null: these stay on their node.</summary>
    public IReadOnlyList<IPAddress>? FloodedVteps { get; init; }

    /// <summary>Containers and nodes' own endpoints on other nodes.</summary>
    public IReadOnlyList<RemoteEndpoint> Remotes { get; init; } = [];

    /// <summary>
    /// MAC of the link by which the network's namespace receives packets for service VIPs that a container did not translate itself.
    /// <see cref="ExtraNeighbours"/> with this MAC lead there. Null: there is no such link.
    /// </summary>
    public MacAddress? VipMac { get; init; }

    /// <summary>Further addresses that ARP and ND are answered for on this node, such as virtual IPs.</summary>
    public IReadOnlyList<ExtraNeighbour> ExtraNeighbours { get; init; } = [];
}

/// <summary>A node's own address in a network: source of what the node originates there.</summary>
public sealed record NodeEndpoint
{
    public IPAddress? Address4 { get; init; }
    public IPAddress? Address6 { get; init; }
    public required MacAddress Mac { get; init; }
}

/// <summary>A container on this node.</summary>
public sealed record LocalEndpoint
{
    public required string Id { get; init; }

    /// <summary>Name of the bridge port in the network's namespace; at most 15 octets.</summary>
    public required string HostInterface { get; init; }

    /// <summary>Path of the container's network namespace.</summary>
    public required string Netns { get; init; }

    /// <summary>As <see cref="NamespaceIdentity"/> gives it; null: whatever namespace the path leads to.</summary>
    public string? NetnsIdentity { get; init; }

    /// <summary>Wanted name inside; the next free number is taken when it is in use (eth0, then eth1).</summary>
    public string Interface { get; init; } = "eth0";

    /// <summary>
    /// A runtime configures the inside itself (address, routes, name of the interface): it is only looked after from the
    /// network's side, unless the pair is lost and has to be made again.
    /// </summary>
    public bool RuntimeConfigured { get; init; }

    /// <summary>
    /// Name of the container's end in the host's namespace, where a runtime is going to take it from into
    /// <see cref="Netns"/>, which may not be there yet. Null: the container is there, or has been.
    /// </summary>
    public string? HandOver { get; init; }
    public required MacAddress Mac { get; init; }
    public IPAddress? Address4 { get; init; }
    public IPAddress? Address6 { get; init; }
}

/// <summary>An endpoint on another node.</summary>
public sealed record RemoteEndpoint
{
    public required MacAddress Mac { get; init; }

    /// <summary>The underlay address of its node; in an encrypted network, its address in the tunnel.</summary>
    public required IPAddress Vtep { get; init; }
    public IReadOnlyList<IPAddress> Addresses { get; init; } = [];

    /// <summary>
    /// The <see cref="OverlayNetwork.Ingress"/> address of its node, which takes what comes from outside and sends it on as its own: the
    /// container needs no way back to other nodes. Null: directly.
    /// </summary>
    public IPAddress? By4 { get; init; }

    /// <inheritdoc cref="By4"/>
    public IPAddress? By6 { get; init; }
}

/// <summary>An address that the bridge answers ARP or ND for.</summary>
/// <param name="Vtep">Where frames to the MAC go; null: nowhere (something at the client's port deals with them before).</param>
public sealed record ExtraNeighbour(IPAddress Address, MacAddress Mac, IPAddress? Vtep = null);
