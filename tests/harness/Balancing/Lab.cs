using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Vip;

namespace OverlayNet.TestHarness.Balancing;

/// <summary>
/// Overlay networks over several nodes, all in network namespaces: an underlay bridge, a host namespace for each node, and for
/// each node and network a namespace with bridge, VXLAN device (made in the host's, then moved) and the node's own link; the tables are
/// static.
/// </summary>
public sealed class Lab : IDisposable
{
    private readonly List<TestNamespace> _namespaces = [];
    private readonly TestNamespace _underlay;
    private readonly Dictionary<int, TestNamespace> _hosts = [];

    public Lab(int nodes)
    {
        _underlay = New();
        _underlay.Ip("link add br0 type bridge mcast_snooping 0", "link set br0 up");
        for (var node = 1; node <= nodes; node++)
        {
            var host = _hosts[node] = New();
            _underlay.Ip($"link add h{node} type veth peer name eth0 netns {host.Name}", $"link set h{node} master br0 up");
            host.Ip($"addr add 192.168.50.{node}/24 dev eth0", "link set eth0 up");
        }
    }

    public IReadOnlyDictionary<int, TestNamespace> Hosts => _hosts;

    public TestNamespace New()
    {
        var made = new TestNamespace();
        _namespaces.Add(made);
        return made;
    }

    /// <param name="third">Third octet of the IPv4 subnet 10.42.x.0/24 (and of the IPv6 one).</param>
    public LabNetwork Network(int vni, int third = 0) => new(this, vni, third);

    public void Dispose() => _namespaces.ForEach(one => one.Dispose());
}

/// <summary>One overlay network on all nodes of a lab.</summary>
public sealed class LabNetwork
{
    private const string GatewayMac = "02:4f:4e:00:00:01";
    private const int Mtu = 1450;
    private readonly Dictionary<int, TestNamespace> _nodes = [];
    private readonly List<LabTask> _tasks = [];
    private readonly int _vni;
    private readonly int _third;

    public LabNetwork(Lab lab, int vni, int third)
    {
        _vni = vni;
        _third = third;
        Lab = lab;
        foreach (var (node, host) in lab.Hosts)
        {
            var netns = _nodes[node] = lab.New();
            netns.Sysctl("net.ipv6.conf.default.disable_ipv6=0", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0",
                "net.ipv4.ip_forward=1",
                "net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.arp_announce=2");
            host.Ip($"link add vx{vni} type vxlan id {vni} dstport 4789 local 192.168.50.{node} dev eth0 nolearning",
                $"link set vx{vni} netns {netns.Name}");
            netns.Ip($"link add br0 address {GatewayMac} type bridge mcast_snooping 0",
                $"link set vx{vni} address {NodeMac(node, 0xff)} master br0 up",
                "link set br0 up",
                $"link add n0 address {NodeMac(node, 1)} mtu {Mtu} type veth peer name n0p mtu {Mtu}",
                "link set n0p master br0 up", "link set n0 up",
                $"addr add 10.42.{third}.1/24 dev br0 noprefixroute", $"addr add fd00:42:{third}::1/64 dev br0 noprefixroute nodad",
                $"addr add 10.42.{third}.{250 + node}/24 dev n0", $"addr add fd00:42:{third}::{250 + node:x}/64 dev n0 nodad");
            netns.Bridge($"link set dev vx{vni} learning off neigh_suppress on flood off");
        }
        foreach (var node in _nodes.Keys)
        {
            foreach (var other in _nodes.Keys.Where(other => other != node))
                Announce(other, NodeMac(other, 1), NodeAddress(other), NodeAddress6(other), node);
        }
    }

    public Lab Lab { get; }

    public TestNamespace Netns(int node) => _nodes[node];

    public IPAddress NodeAddress(int node) => IPAddress.Parse($"10.42.{_third}.{250 + node}");

    public IPAddress NodeAddress6(int node) => IPAddress.Parse($"fd00:42:{_third}::{250 + node:x}");

    public IPAddress Address(int host) => IPAddress.Parse($"10.42.{_third}.{host}");

    public IPAddress Address6(int host) => IPAddress.Parse($"fd00:42:{_third}::{host:x}");

    /// <summary>An endpoint on a node, known to all nodes.</summary>
    public LabTask Task(int node, int host)
    {
        var task = new LabTask(this, node, host, Lab.New(), $"02:42:0a:2a:{_third:x2}:{host:x2}", $"p{host}");
        var netns = _nodes[node];
        netns.Ip($"link add {task.Port} mtu {Mtu} type veth peer name eth0 netns {task.Netns.Name} address {task.Mac} mtu {Mtu}",
            $"link set {task.Port} master br0 up");
        netns.Bridge($"link set dev {task.Port} learning off", $"fdb replace {task.Mac} dev {task.Port} master static");
        task.Netns.Ip($"addr add {task.Address}/24 dev eth0", $"addr add {task.Address6}/64 dev eth0 nodad", "link set eth0 up",
            $"route add default via 10.42.{_third}.1", $"route add default via fd00:42:{_third}::1");
        foreach (var other in _nodes.Keys.Where(other => other != node))
            Announce(node, task.Mac, task.Address, task.Address6, other);
        _tasks.Add(task);
        return task;
    }

    /// <summary>What one node's balancers are given.</summary>
    public VipNetwork Config(int node, params VipService[] services) => new()
    {
        Id = $"net{_vni}",
        Name = $"net{_vni}",
        Vni = _vni,
        Netns = _nodes[node].Name,
        Subnet4 = IPNetwork.Parse($"10.42.{_third}.0/24"),
        Subnet6 = IPNetwork.Parse($"fd00:42:{_third}::/64"),
        NodeAddress4 = NodeAddress(node),
        NodeAddress6 = NodeAddress6(node),
        Tasks =
        [
            .. _tasks.Where(task => task.Node == node).Select(task => new VipTask
            {
                EndpointId = task.Id, NetnsPath = NamedNamespaces.PathOf(task.Netns.Name), Interface = "eth0", BridgePort = task.Port,
                Address4 = task.Address, Address6 = task.Address6, Mac = MacAddress.Parse(task.Mac),
            }),
        ],
        Services =
        [
            .. services.Select(service => service with
            {
                RealServers = [.. service.RealServers.Select(
                    server => server with { Local = _tasks.Any(task => task.Id == server.EndpointId && task.Node == node) })],
            }),
        ],
    };

    private static string NodeMac(int node, int kind) => $"02:4f:4e:{kind:x2}:00:{node:x2}";

    private void Announce(int owner, string mac, IPAddress address, IPAddress address6, int node)
    {
        _nodes[node].Bridge($"fdb replace {mac} dev vx{_vni} dst 192.168.50.{owner} self static",
            $"fdb replace {mac} dev vx{_vni} master static");
        _nodes[node].Ip($"neigh replace {address} lladdr {mac} dev br0 nud permanent",
            $"neigh replace {address6} lladdr {mac} dev br0 nud permanent");
    }
}

/// <summary>One endpoint of a lab.</summary>
public sealed record LabTask(LabNetwork Network, int Node, int Host, TestNamespace Netns, string Mac, string Port)
{
    public string Id => $"task{Host}";
    public IPAddress Address => Network.Address(Host);
    public IPAddress Address6 => Network.Address6(Host);

    public RealServer Server(int weight = 1) =>
        new() { EndpointId = Id, Address4 = Address, Address6 = Address6, Mac = MacAddress.Parse(Mac), Weight = weight };
}
