using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;

namespace OverlayNet.Vip;

/// <summary>Everything the balancers of one node are to do: plain desired state, applied again and again.</summary>
public sealed record VipConfig
{
    public static VipConfig Empty { get; } = new();

    /// <summary>The registry revision this state comes from.</summary>
    public long Revision { get; init; }
    public IReadOnlyList<VipNetwork> Networks { get; init; } = [];

    /// <summary>Names of the networks in which the kernel is read back; elsewhere a writer may trust its memory. Null: all.</summary>
    public IReadOnlySet<string>? Compared { get; init; }

    /// <summary>VNIs of networks that are not compared, and are as they were at the last application, which had no error there.</summary>
    internal IReadOnlySet<int> Settled { get; init; } = new HashSet<int>();

    internal bool Compares(VipNetwork network) => Compared?.Contains(network.Name) != false;
}

/// <summary>One overlay network on this node, as the balancers see it.</summary>
public sealed record VipNetwork
{
    public required string Id { get; init; }
    public required string Name { get; init; }

    /// <summary>Names tables and chains: unique among the networks a container can be on.</summary>
    public required int Vni { get; init; }

    /// <summary>Name (below /run/netns) of the network's own namespace on this node.</summary>
    public required string Netns { get; init; }
    public IPNetwork? Subnet4 { get; init; }
    public IPNetwork? Subnet6 { get; init; }

    /// <summary>The node has no container there, so all traffic comes in by the uplink.</summary>
    public bool IngressOnly { get; init; }

    /// <summary>The host's own processes reach the service VIPs.</summary>
    public bool HostAccess { get; init; }

    /// <summary>Backends may lack the rules that IPVS needs, so only services that ask for IPVS use it.</summary>
    public bool FallsBackToNft { get; init; }

    /// <summary>The node's own addresses in the subnet: what a node's own traffic and translated ingress come from.</summary>
    public IPAddress? NodeAddress4 { get; init; }
    public IPAddress? NodeAddress6 { get; init; }

    /// <summary>Interface inside the network's namespace that leads to the host, by which published ports come in; without it nothing is
    /// published.</summary>
    public string Uplink { get; init; } = "up0";

    /// <summary>Interface inside the network's namespace by which nodes pass outside clients to each other.</summary>
    public string IngressLink { get; init; } = "pub0";

    /// <summary>Set in the ingress balancer's view of the network: its services are for traffic that comes in by the uplink.</summary>
    internal Entrance? Entrance { get; init; }

    /// <summary>The endpoints on this node: whatever must be in place where traffic starts or ends.</summary>
    public IReadOnlyList<VipTask> Tasks { get; init; } = [];
    public IReadOnlyList<VipService> Services { get; init; } = [];

    /// <summary>In one balancer's view of the network: the services that it does not serve. It may still carry their connections.</summary>
    internal IReadOnlyList<VipService> OtherServices { get; init; } = [];

    /// <summary>
    /// In the nft balancer's view: the services that it translates in the containers too, and not only in the network's namespace.
    /// Null: all.
    /// </summary>
    internal IReadOnlyList<VipService>? ContainerServices { get; init; }

    /// <summary>The services whose VIPs the ingress balancer serves to the host, because the nft balancer does not.</summary>
    internal IReadOnlyList<VipService> HostServices { get; init; } = [];

    internal bool IsInSubnet(IPAddress address) => Subnet4?.Contains(address) == true || Subnet6?.Contains(address) == true;
}

/// <summary>An endpoint on this node. Its namespace belongs to a container: open it only for the length of one operation.</summary>
public sealed record VipTask
{
    public required string EndpointId { get; init; }

    /// <summary>Path of the namespace.</summary>
    public required string NetnsPath { get; init; }

    /// <summary>Interface inside the namespace.</summary>
    public required string Interface { get; init; }

    /// <summary>The bridge port in the network's namespace.</summary>
    public required string BridgePort { get; init; }
    public IPAddress? Address4 { get; init; }
    public IPAddress? Address6 { get; init; }
    public MacAddress Mac { get; init; }

    /// <summary>The ports that it publishes on this host.</summary>
    public IReadOnlyList<ContainerPort> Ports { get; init; } = [];

    internal bool Has(IPAddress address) => address.Equals(Address4) || address.Equals(Address6);
}

/// <summary>A service's virtual addresses and the real servers behind them.</summary>
public sealed record VipService
{
    public required string Id { get; init; }
    public required string Name { get; init; }

    /// <summary>At most one address of each family.</summary>
    public required IReadOnlyList<IPAddress> Addresses { get; init; }

    /// <summary>Empty: every TCP and UDP port, to the same port of a real server.</summary>
    public IReadOnlyList<VipPort> Ports { get; init; } = [];

    /// <summary>The VIP forwards every port, and <see cref="Ports"/> only says what is published.</summary>
    public bool AllPorts { get; init; }

    /// <summary>The ports that a balancer limits the VIP to; empty: no limit.</summary>
    internal IReadOnlyList<VipPort> BalancedPorts => AllPorts ? [] : Ports;

    /// <summary>rr, wrr, lc, wlc, sh, mh, sed or nq; those that count connections need the ipvs writer.</summary>
    public string Scheduler { get; init; } = "wrr";

    /// <summary>Session affinity by client address, in seconds; 0: none.</summary>
    public int AffinitySeconds { get; init; }

    /// <summary>auto, ipvs, nft or ebpf: the service's own wish.</summary>
    public string Balancer { get; init; } = "auto";

    /// <summary>How long flows of a real server with weight 0, or of one removed on purpose, may go on, in seconds.</summary>
    public int DrainSeconds { get; init; } = 30;
    public IReadOnlyList<RealServer> RealServers { get; init; } = [];

    /// <summary>It may get external servers at any time, and must not change its writer then.</summary>
    public bool ReachesOutside { get; init; }

    /// <summary>Floating addresses whose ports this service answers, on the node that holds them.</summary>
    public IReadOnlyList<VipFront> Fronts { get; init; } = [];

    /// <summary>The clients that its published ports and floating VIP ports accept; empty: all.</summary>
    public IReadOnlyList<IPNetwork> AllowFrom { get; init; } = [];

    /// <summary>Backends on this node are preferred, and must see the address of a published port's client.</summary>
    public bool PrefersLocal { get; init; }

    /// <summary>Its floating VIP ports use the backends on other nodes only while this node has none.</summary>
    public bool PublishesLocally { get; init; }

    /// <summary>It has outside clients, whose addresses its backends on other nodes see too.</summary>
    public bool KeepsClientAddress { get; init; }

    /// <summary>For the nft writer: <see cref="Balancers.Nft.ServiceClass.OwnTurns"/>.</summary>
    internal ushort OwnTurns { get; init; }

    /// <summary>The port of a backend that a port of the VIP leads to; null: the VIP does not have that port.</summary>
    internal int? TargetOf(byte protocol, int port, RealServer server)
    {
        foreach (var one in BalancedPorts)
        {
            if (one.Protocol == protocol && port >= one.Port && port < one.Port + one.Count)
                return server.Port != 0 ? server.Port : one.Target + port - one.Port;
        }
        return BalancedPorts.Count == 0 ? port : null;
    }
}

/// <summary>A port of a floating VIP that a service answers.</summary>
/// <param name="Protocol">IPPROTO_TCP or IPPROTO_UDP.</param>
/// <param name="Port">At the floating VIP.</param>
/// <param name="Target">At the real server.</param>
/// <param name="Count">How many consecutive ports.</param>
public readonly record struct VipFront(IPAddress Address, byte Protocol, ushort Port, ushort Target, int Count = 1);

/// <summary>One port of a VIP.</summary>
/// <param name="Protocol">IPPROTO_TCP or IPPROTO_UDP.</param>
/// <param name="Port">At the VIP, host byte order.</param>
/// <param name="Target">At the real server, host byte order.</param>
/// <param name="Published">Answered on the node's own addresses too; 0: not.</param>
/// <param name="PublishHostOnly">Published only on nodes that run a real server.</param>
/// <param name="PublishLocalOnly">Published on every node, but only with the real servers there: one without any refuses.</param>
public readonly record struct VipPort(byte Protocol, ushort Port, ushort Target, ushort Published = 0, bool PublishHostOnly = false,
    bool PublishLocalOnly = false)
{
    public const byte Tcp = 6, Udp = 17;

    /// <summary>How many consecutive ports. A VIP with a range has <see cref="VipService.AllPorts"/>.</summary>
    public int Count { get; init; } = 1;

    /// <summary>It is published only on the host's addresses in this prefix; null: on all.</summary>
    public IPNetwork? On { get; init; }

    /// <summary><see cref="On"/> is one address of a floating VIP, so the port is published only while this node holds it.</summary>
    public bool IsOnFloatingVip { get; init; }
}

/// <summary>An endpoint behind a service.</summary>
public sealed record RealServer
{
    public required string EndpointId { get; init; }
    public IPAddress? Address4 { get; init; }
    public IPAddress? Address6 { get; init; }
    public MacAddress Mac { get; init; }

    /// <summary>0-65535, health and drain already in it; 0: live flows go on, no new ones.</summary>
    public int Weight { get; init; }

    /// <summary>At weight 0 its flows have no deadline.</summary>
    public bool Standby { get; init; }

    /// <summary>At weight 0 because it fails its health check.</summary>
    public bool Failed { get; init; }

    /// <summary>The address family in which it gets no new flows, whatever its weight; null: it serves both.</summary>
    public AddressFamily? Skips { get; init; }

    /// <summary>At weight 0 its server ends its flows itself. Unlike a standby, it keeps its UDP flows too.</summary>
    public bool KeepsFlows { get; init; }

    /// <summary>It is being taken out of service, so somebody may wait for its flows to end.</summary>
    public bool IsLeaving => Weight <= 0 && !Standby;

    /// <summary>Its flows end at the service's deadline.</summary>
    public bool Drains => IsLeaving && !KeepsFlows;

    /// <summary>The endpoint lives on this node.</summary>
    public bool Local { get; init; }

    /// <summary>Its node returns replies for an outside client to the node that the client entered by.</summary>
    public bool HasReturnPath { get; init; }

    /// <summary>A machine outside the overlay: it is reached by the network's way out, and sees the address of the node that
    /// sends.</summary>
    public bool External { get; init; }

    /// <summary>Where it listens whatever port of the VIP is asked, host byte order; 0: at that port's target.</summary>
    public ushort Port { get; init; }

    public IPAddress? AddressIn(AddressFamily family) => family == AddressFamily.InterNetwork ? Address4 : Address6;

    public int WeightIn(AddressFamily family) => family == Skips ? 0 : Weight;

    /// <summary>Whether UDP and ICMP flows may stay with it. While it drains they may, until the deadline.</summary>
    internal bool KeepsDatagrams(AddressFamily family) => family != Skips && (Weight > 0 || !(Standby || Failed));
}
