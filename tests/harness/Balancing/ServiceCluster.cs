using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text;
using OverlayNet.Kernel;

namespace OverlayNet.TestHarness.Balancing;

/// <summary>Two nodes, or more, with the dual-stack network 'app', and clients and servers that say who answered.</summary>
public sealed class ServiceCluster : IDisposable
{
    /// <summary>What the nodes see of <see cref="Cluster.Outside"/>.</summary>
    public const string OutsideAddress = "192.0.2.254";

    // Answers TCP lines and UDP datagrams with its name, the client's address and its port.
    private const string Server = """
        import socket, sys, threading
        name, address = sys.argv[1:3]
        family = socket.AF_INET6 if ':' in address else socket.AF_INET
        def say(peer, port): return f"{name} {peer[0].removeprefix('::ffff:')} {port}\n".encode()
        def talk(c, peer, port):
            try:
                while c.recv(99): c.sendall(say(peer, port))
            except OSError: pass
        def tcp(s, port):
            while True: threading.Thread(target=talk, args=(*s.accept(), port)).start()
        def udp(s, port):
            while True:
                peer = s.recvfrom(99)[1]
                s.sendto(say(peer, port), peer)
        for port in map(int, sys.argv[3:]):
            for kind, serve in (socket.SOCK_STREAM, tcp), (socket.SOCK_DGRAM, udp):
                s = socket.socket(family, kind)
                s.bind((address, port))
                if serve is tcp: s.listen(99)
                threading.Thread(target=serve, args=(s, port)).start()
        print('listening', flush=True)
        """;

    private readonly ConcurrentBag<Socket> _sockets = [];

    public ServiceCluster(params string[] settings) : this(2, settings)
    {
    }

    public ServiceCluster(int nodes, params string[] settings)
    {
        Cluster = Cluster.Start(nodes, 4, settings);
        (One, Two) = (Cluster.Nodes[0], Cluster.Nodes[1]);
        One.Cli("network", "create", "--subnet", "10.65.0.0/24", "--subnet6", "fd00:65::/64", "app");
    }

    public Cluster Cluster { get; }
    public ClusterNode One { get; }
    public ClusterNode Two { get; }

    public void Dispose()
    {
        foreach (var socket in _sockets)
            socket.Dispose();
        Cluster.Dispose();
    }

    /// <summary>Runs a command line without quoted words on the manager.</summary>
    public string Do(string line) => One.Cli(line.Split(' ')).Output;

    public Container Backend(string name, ClusterNode node, string service, string ports = "80", string listen = "::",
        string network = "app") => Serve(Cluster.Attach(name, node, network, service), ports, listen);

    public static Container Serve(Container container, string ports = "80", string listen = "::")
    {
        container.Start("python3", ["-c", Server, container.Name, listen, .. ports.Split(' ')]).Says("listening");
        return container;
    }

    /// <summary>The same server as a program on a node's host, on all its addresses.</summary>
    public static BackgroundProcess ServeOnHost(ClusterNode node, string port) => ServeOnHost(node.Netns, node.Name, port);

    public static BackgroundProcess ServeOnHost(string netns, string name, string port, string address = "::") =>
        BackgroundProcess.In(netns, "python3", "-c", Server, name, address, port).Says("listening");

    /// <summary>A namespace behind a container's own NAT, as with Docker in Docker. eBPF does not see its sockets.</summary>
    public string Nest(Container outer)
    {
        Cluster.Script("container", Cluster.Directory, $"{outer.Name}-inner");
        var inner = $"{outer.Netns}-inner";
        Commands.AsRootIn(outer.Netns, "sh", "-ec", """
            ip link add down0 up type veth peer name eth0 netns $0
            ip address add 172.31.0.1/24 dev down0
            ip address add fd31::1/64 dev down0 nodad
            ip address add fe80::31/64 dev down0 nodad
            ip -n $0 link set eth0 up
            ip -n $0 address add 172.31.0.2/24 dev eth0
            ip -n $0 address add fd31::2/64 dev eth0 nodad
            ip -n $0 route add default via 172.31.0.1
            ip -n $0 route add default via fd31::1
            sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
            nft 'table inet own { chain out { type nat hook postrouting priority 100; iifname down0 masquerade; }; }'
            """, inner).Succeeded();
        return inner;
    }

    public static bool HasBalancerTable(Container container) =>
        Commands.AsRootIn(container.Netns, "nft", "list", "tables").Succeeded().Output.Contains("overlaynet-", StringComparison.Ordinal);

    public Socket Open(string netns, string to, bool udp = false, string? from = null, int timeoutMs = 2000)
    {
        var target = IPEndPoint.Parse(to);
        using var inside = NamedNamespaces.OpenPinned(netns);
        var socket = inside.Run(
            () => new Socket(target.AddressFamily, udp ? SocketType.Dgram : SocketType.Stream, ProtocolType.Unspecified));
        _sockets.Add(socket);
        if (from is not null)
        {
            socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress, true);
            socket.Bind(IPEndPoint.Parse(from));
        }
        socket.ReceiveTimeout = udp ? 500 : 5000;
        using var limit = new CancellationTokenSource(timeoutMs);
        socket.ConnectAsync(target, limit.Token).AsTask().GetAwaiter().GetResult();
        return socket;
    }

    /// <returns>The server's name, the address that it sees, and its port; empty texts without an answer.</returns>
    public static string[] Ask(Socket socket) => Attempt(() =>
    {
        var buffer = new byte[99];
        socket.Send("?"u8);
        return Encoding.ASCII.GetString(buffer, 0, socket.Receive(buffer)).TrimEnd().Split(' ');
    });

    /// <inheritdoc cref="Ask(Socket)"/>
    public string[] Ask(string netns, string to, bool udp = false, string? from = null, int timeoutMs = 2000) => Attempt(() =>
    {
        using var socket = Open(netns, to, udp, from, timeoutMs);
        return Ask(socket);
    });

    public void Reaches(string netns, string to, string server) =>
        Wait.Until($"{to} leads to {server}", () => Ask(netns, to)[0] == server);

    public static void Follows(Socket sender, string server) => Wait.Until($"the flow leads to {server}", () => Ask(sender)[0] == server);

    public static string Resolve(string netns, string name, string type = "A") =>
        Commands.In(netns, "dig", "+short", "+time=2", "+tries=1", "@169.254.53.53", name, type).Output.Trim();

    private static string[] Attempt(Func<string[]> ask)
    {
        try
        {
            return ask();
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            return ["", "", ""];
        }
    }
}
