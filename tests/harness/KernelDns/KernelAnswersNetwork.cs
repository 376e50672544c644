using System.Net;
using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Win32.SafeHandles;
using OverlayNet.Dns;
using OverlayNet.Dns.InKernel;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.TestHarness.KernelDns;

/// <summary>
/// A network's namespace with a bridge, a DNS server and in-kernel answers, and a client's namespace with a link to it. Needs root.
/// </summary>
public abstract class KernelAnswersNetwork : IDisposable
{
    protected const int Port = 53, TimeoutMs = 60_000;
    protected const string Device = "br0", BridgePort = "p0", Listeners = "test", Attached = "test/bridge",
        AttachedToPort = "test/port";

    protected static readonly IPAddress Gateway4 = IPAddress.Parse("10.66.0.1"),
        Gateway6 = IPAddress.Parse("fd66::1"), Plain4 = IPAddress.Parse("10.66.0.3");

    private readonly TestNamespaces _namespaces = new();
    private readonly Dictionary<IPAddress, (SafeFileHandle Udp, SafeFileHandle Tcp)> _sockets = [];

    /// <param name="tcx">False: clsact, whatever the kernel supports.</param>
    protected KernelAnswersNetwork(bool tcx = true)
    {
        NetworkNetns = _namespaces.Create("net");
        ClientNetns = _namespaces.Create("client");
        Shell.Run($"ip -n {NetworkNetns} link add {Device} type bridge");
        foreach (var address in new[] { $"{Gateway4}/24", $"{Plain4}/24", $"{Gateway6}/64 nodad" })
            Shell.Run($"ip -n {NetworkNetns} address add {address} dev {Device}");
        Shell.Run($"ip -n {NetworkNetns} link set {Device} up");
        Shell.Run($"ip -n {NetworkNetns} link add p0 type veth peer name eth0 netns {ClientNetns}");
        Shell.Run($"ip -n {NetworkNetns} link set p0 master {Device} up");
        Shell.Run($"ip -n {ClientNetns} address add 10.66.0.2/24 dev eth0");
        Shell.Run($"ip -n {ClientNetns} address add fd66::2/64 dev eth0 nodad");
        Shell.Run($"ip -n {ClientNetns} link set eth0 up");
        Answers = new KernelAnswers(queriesPerSecond: 0, tcx: tcx);
        Server = Start(Answers, Gateway4, Gateway6);
        Attach();
    }

    protected string NetworkNetns { get; }

    protected string ClientNetns { get; }

    protected KernelAnswers Answers { get; set; }

    protected DnsServer Server { get; set; }

    public void Dispose()
    {
        GC.SuppressFinalize(this);
        Server.Dispose();
        Answers.Dispose();
        foreach (var (udp, tcp) in _sockets.Values)
        {
            udp.Dispose();
            tcp.Dispose();
        }

        _namespaces.Dispose();
    }

    protected DnsServer Start(KernelAnswers? kernel, params IPAddress[] addresses)
    {
        var server = new DnsServer(new DnsServerOptions { ClientQueriesPerSecond = 0 }, NullLogger.Instance, kernel: kernel);
        server.Apply(Config(IPAddress.Parse("10.66.9.9"), 1));
        using var netns = NamedNamespaces.OpenPinned(NetworkNetns);
        foreach (var address in addresses)
        {
            // They outlive the server, as in the daemon.
            if (!_sockets.TryGetValue(address, out var sockets))
                _sockets[address] = sockets = netns.Run(() => DnsSockets.Open(new IPEndPoint(address, Port), freeBind: true));
            server.AddListener(address.ToString(), "n1", sockets.Udp, sockets.Tcp, leaveOpen: true);
        }

        return server;
    }

    protected bool Attach(SafeFileHandle? inherited = null, string device = Device)
    {
        using var netns = NamedNamespaces.OpenPinned(NetworkNetns);
        return netns.Run(() =>
        {
            using var route = NetlinkSocket.Open(NetlinkProtocol.Route);
            var links = new RouteLinks(route);
            Answers.Listen(Listeners, "n1", [Gateway4, Gateway6], links.Get(Device)!.Mac!.Value, Port);
            return Answers.Attach(Listeners, device == Device ? Attached : AttachedToPort, links.Get(device)!.Index, inherited);
        });
    }

    protected static DnsConfig Config(IPAddress vip, long revision) => new()
    {
        Synced = true,
        Revision = revision,
        Networks = [Network(vip),
            new DnsNetwork { Id = "n2", Name = "back", Services = [new DnsService { Name = "store", VipV4 = Gateway4 }] }],
    };

    protected static DnsNetwork Network(IPAddress vip) => new()
    {
        Id = "n1",
        Name = "front",
        ListenerAddresses = [Gateway4, Gateway6],
        Services =
        [
            new DnsService
            {
                Name = "web", Aliases = ["www"], VipV4 = vip, VipV6 = IPAddress.Parse("fd66::99"),
                Endpoints = [new DnsEndpoint
                {
                    Id = "e1",
                    Name = "web-1",
                    Addresses = [IPAddress.Parse("10.66.0.11"), IPAddress.Parse("fd66::11")],
                }],
            },
            new DnsService
            {
                Name = "solo",
                Endpoints = [new DnsEndpoint
                {
                    Id = "e2",
                    Name = "solo-1",
                    Addresses = [IPAddress.Parse("10.66.0.12"), IPAddress.Parse("fd66::12")],
                }],
            },
            new DnsService { Name = "v4only", VipV4 = IPAddress.Parse("10.66.9.8") },
            new DnsService
            {
                Name = "db", Mode = DnsServiceMode.RoundRobin,
                Endpoints = [new DnsEndpoint { Id = "d1", Name = "db-1", Addresses = [IPAddress.Parse("10.66.0.21")] },
                    new DnsEndpoint { Id = "d2", Name = "db-2", Addresses = [IPAddress.Parse("10.66.0.22")] }],
            },
        ],
        Endpoints =
            [new DnsEndpoint { Id = "l1", Name = "lone", Addresses = [IPAddress.Parse("10.66.0.50"), IPAddress.Parse("fd66::50")] }],
    };

    protected Socket Connect(IPAddress address)
    {
        using var netns = NamedNamespaces.OpenPinned(ClientNetns);
        return netns.Run(() =>
        {
            var socket = new Socket(address.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
            socket.Connect(address, Port);
            return socket;
        });
    }

    protected static byte[] Exchange(Socket socket, byte[] query) =>
        TryExchange(socket, query, TimeoutMs) ?? throw new TimeoutException($"no answer to {Convert.ToHexString(query)}");

    protected static byte[]? TryExchange(Socket socket, byte[] query, int milliseconds)
    {
        socket.Send(query);
        var buffer = new byte[4096];
        try
        {
            socket.ReceiveTimeout = milliseconds;
            return buffer[..socket.Receive(buffer)];
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.TimedOut)
        {
            return null;
        }
    }

    protected static byte[] Opt(int size, bool dnssecOk = false) =>
        [0, 0, 41, (byte)(size >> 8), (byte)size, 0, 0, dnssecOk ? (byte)0x80 : (byte)0, 0, 0, 0];

    protected static byte[] Query(string name, ushort type, byte flags1 = 1, byte flags2 = 0, byte[]? opt = null) =>
    [
        0x12, 0x34, flags1, flags2, 0, 1, 0, 0, 0, 0, 0, (byte)(opt is null ? 0 : 1),
        .. name.Split('.').SelectMany(label => (byte[])[(byte)label.Length, .. Encoding.ASCII.GetBytes(label)]), 0,
        (byte)(type >> 8), (byte)type, 0, 1, .. opt ?? [],
    ];
}
