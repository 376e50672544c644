using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>
/// Three nodes; node 1 has no container of the network. Services near (on node 2), far (on node 3) and both (on either), each published for
/// TCP and UDP.
/// </summary>
public sealed class PublishedCluster : IDisposable
{
    private const string Network = "pub";
    internal const int Near = 18080, Far = 18081, Both = 18082;

    /// <summary>Answers each datagram with a name; bound to one address, as a careful server would be.</summary>
    private const string UdpServer = """
        import socket, sys
        s = socket.socket(socket.AF_INET6 if ':' in sys.argv[2] else socket.AF_INET, socket.SOCK_DGRAM)
        s.bind((sys.argv[2], 53))
        print('running', flush=True)
        while True: s.sendto(sys.argv[1].encode(), s.recvfrom(2048)[1])
        """;

    private const string UdpClient = """
        import socket, sys
        s = socket.socket(socket.AF_INET6 if ':' in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM)
        s.settimeout(5); s.connect((sys.argv[1], int(sys.argv[2]))); s.send(b'x'); print(s.recv(2048).decode())
        """;

    public PublishedCluster()
    {
        Cluster = Cluster.Start(3);
        try
        {
            var manager = Cluster.Nodes[0];
            manager.Cli("network", "create", "--subnet", "10.61.0.0/24", "--subnet6", "fd00:61::/64", Network);
            manager.Cli("network", "create", "--subnet", "10.62.0.0/24", "--subnet6", "fd00:62::/64", "other");
            foreach (var (name, port, nodes) in new[] { ("near", Near, new[] { 1 }), ("far", Far, [2]), ("both", Both, [1, 2]) })
            {
                // UDP flows of earlier tests keep a drain waiting until its deadline.
                manager.Cli("service", "create", "--network", Network, "--port", $"{port}:80", "--port", $"{port}:53/udp", "--drain", "1",
                    name);
                foreach (var node in nodes)
                    Serve(Cluster.AddBackend($"{name}{node + 1}", Cluster.Nodes[node], Network, name));
            }
            Strangers = [.. Cluster.Nodes.Select(node => Cluster.Attach($"stranger{node.Index}", node, "other"))];
            Neighbour = Cluster.Attach("neighbour", Cluster.Nodes[1], Network);
            foreach (var node in Cluster.Nodes)
                Wait.Until($"{node.Name} answers",
                    () => Commands.In(Cluster.Outside, "curl", "-s", "-m", "2", $"http://{node.Address}:{Both}/").Code == 0,
                    seen: () => node.Log);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public Cluster Cluster { get; }

    /// <summary>A container of another network on each node.</summary>
    internal IReadOnlyList<Container> Strangers { get; } = [];

    /// <summary>A container of the same network on node 2.</summary>
    internal Container Neighbour { get; } = null!;

    /// <summary>Who answers; empty: nobody.</summary>
    internal static string Ask(string netns, string address, int port, bool udp)
    {
        var host = address.Contains(':') && !udp ? $"[{address}]" : address;
        var answer = udp
            ? Commands.In(netns, "/usr/bin/python3", "-c", UdpClient, host, Cluster.Number(port))
            : Commands.In(netns, "curl", "-s", "-m", "5", $"http://{host}:{port}/");
        return answer.Code == 0 ? answer.Text.Split(' ')[0] : "";
    }

    public void Dispose() => Cluster.Dispose();

    private static void Serve(Container backend)
    {
        foreach (var address in new[] { backend.Address!, backend.Address6! })
            backend.Start("/usr/bin/python3", "-c", UdpServer, backend.Name, address).Says("running");
    }
}

/// <summary>Published ports answer everybody, on every node, whatever runs there.</summary>
public sealed class PublishedMatrixTests(PublishedCluster published) : IClassFixture<PublishedCluster>
{
    private static readonly string[] Clients = ["outside", "other node", "the node", "loopback", "stranger", "neighbour",
        "stranger elsewhere"];
    private static readonly (int Port, string[] Servers)[] Services =
        [(PublishedCluster.Near, ["near2"]), (PublishedCluster.Far, ["far3"]), (PublishedCluster.Both, ["both2", "both3"])];

    /// <summary>Each client with each protocol and family at least once, and each of these with each place of the server.</summary>
    [Theory]
    [InlineData("outside", 1, true, 4, 0)]
    [InlineData("outside", 1, false, 6, 2)]
    [InlineData("outside", 2, true, 6, 1)]
    [InlineData("other node", 1, false, 4, 1)]
    [InlineData("other node", 2, true, 6, 0)]
    [InlineData("the node", 1, true, 6, 2)]
    [InlineData("the node", 2, false, 4, 0)]
    [InlineData("loopback", 1, false, 4, 0)]
    [InlineData("loopback", 1, false, 6, 1)]
    [InlineData("loopback", 2, true, 4, 2)]
    [InlineData("stranger", 1, false, 6, 0)]
    [InlineData("stranger", 2, true, 4, 1)]
    [InlineData("neighbour", 2, false, 4, 0)]
    [InlineData("neighbour", 2, true, 6, 1)]
    [InlineData("stranger elsewhere", 1, false, 4, 2)]
    public void Everybody_is_answered(string client, int node, bool udp, int family, int service) =>
        Assert.Contains(Ask(client, node, udp, family, service), Services[service].Servers);

    [Fact]
    [Trait("Category", "Soak")]
    public void Everybody_is_answered_in_every_combination()
    {
        var failed = new List<string>();
        foreach (var client in Clients)
        {
            foreach (var node in client == "neighbour" ? [2] : new[] { 1, 2, 3 })
            {
                for (var rest = 0; rest < 12; rest++)
                {
                    var (udp, family, service) = (rest % 2 == 1, rest / 2 % 2 == 0 ? 4 : 6, rest / 4);
                    if (!Services[service].Servers.Contains(Ask(client, node, udp, family, service)))
                        failed.Add($"{client}, node {node}, {(udp ? "UDP" : "TCP")}, IPv{family}, {Services[service].Servers[^1]}");
                }
            }
        }
        Assert.Empty(failed);
    }

    [Fact]
    public void Servers_have_equal_shares_and_a_drained_one_none()
    {
        var outside = published.Cluster.Outside;
        var answers = Enumerable.Range(0, 40).Select(
            _ => PublishedCluster.Ask(outside, published.Cluster.Nodes[0].Address, PublishedCluster.Both, udp: false)).ToList();
        Assert.InRange(answers.Count(answer => answer == "both2"), 12, 28);
        Assert.Equal(40, answers.Count(answer => answer.Length > 0));
        var manager = published.Cluster.Nodes[0];
        manager.Cli("endpoint", "drain", "both2");
        try
        {
            Assert.All(Enumerable.Range(0, 10),
                _ => Assert.Equal("both3", PublishedCluster.Ask(outside, manager.Address, PublishedCluster.Both, udp: false)));
        }
        finally
        {
            manager.Cli("endpoint", "activate", "both2");
        }
    }

    private string Ask(string client, int node, bool udp, int family, int service)
    {
        var asked = published.Cluster.Nodes[node - 1];
        var other = published.Cluster.Nodes[node % 3];
        var netns = client switch
        {
            "outside" => published.Cluster.Outside,
            "other node" => other.Netns,
            "the node" or "loopback" => asked.Netns,
            "stranger" => published.Strangers[node - 1].Netns,
            "stranger elsewhere" => published.Strangers[node % 3].Netns,
            _ => published.Neighbour.Netns,
        };
        var address = (client, family) switch
        {
            ("loopback", 4) => "127.0.0.1",
            ("loopback", _) => "::1",
            (_, 4) => asked.Address,
            _ => asked.Address6,
        };
        return PublishedCluster.Ask(netns, address, Services[service].Port, udp);
    }
}
