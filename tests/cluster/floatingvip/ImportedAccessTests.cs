using OverlayNet.ClusterTests.Harness;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>What answers after an import from keepalived, and what does not.</summary>
public sealed class ImportedAccessTests
{
    private const string Vip = "192.0.2.100", Excluded = "192.0.2.101";

    [Theory]
    [InlineData("")]
    [InlineData($"virtual_ipaddress_excluded {{\n{Excluded}/24\n}}")]
    public void Virtual_servers_on_one_address_reach_their_own_real_servers_and_answer_nowhere_else(string more)
    {
        (string Protocol, int Port, string Real)[] servers =
            [("TCP", 53, "192.0.2.31"), ("UDP", 53, "192.0.2.32"), ("TCP", 80, "192.0.2.33"), ("TCP", 81, "192.0.2.34")];
        using var cluster = Cluster.Start(1);
        var (node, client) = (cluster.Nodes[0], cluster.Outside);
        foreach (var server in servers)
            Commands.Run("ip", "-n", client, "addr", "add", $"{server.Real}/24", "dev", "eth0").Succeeded();
        using var real = BackgroundProcess.In(client, "python3",
            ["-uc", Servers, .. servers.Select(server => $"{server.Protocol},{server.Real},{server.Port}")]).Says("running");
        Apply(node, Instance(more) + string.Concat(servers.Select(server => $"virtual_server {Vip} {server.Port} {{\nvirtualhost site\n"
            + $"protocol {server.Protocol}\nreal_server {server.Real} {server.Port} {{\n}}\n}}\n")));

        foreach (var (protocol, port, address) in servers)
            Wait.Until($"{protocol} port {port} reaches {address}", () => Ask(protocol, Vip, port) == address, seen: () => node.Log);
        Assert.All(servers, server => Assert.All([node.Address, Excluded], at => Assert.Equal("", Ask(server.Protocol, at, server.Port))));

        string Ask(string protocol, string address, int port) =>
            Commands.In(client, "python3", "-c", Client, protocol, address, $"{port}").Text;
    }

    [Fact]
    public void The_host_does_not_answer_on_an_address_of_a_strict_instance()
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        Apply(node, "global_defs {\nvrrp_strict\n}\n" + Instance(""));
        Wait.Until("the node has the address",
            () => Commands.Run("ip", "-n", node.Netns, "-br", "addr").Output.Contains($" {Vip}/", StringComparison.Ordinal));

        Assert.Equal((true, false), (Answers(node.Address), Answers(Vip)));
        node.Cli("vip", "rm", "front");
        Wait.Until("the filter is removed", () => !Commands.AsRootIn(node.Netns, "nft", "list", "tables").Succeeded().Output
            .Contains("no_accept", StringComparison.Ordinal));

        bool Answers(string address) => Commands.In(cluster.Outside, "ping", "-c", "1", "-W", "2", address).Code == 0;
    }

    private const string Servers = """
        import select, socket, sys
        sockets = []
        for protocol, address, port in (argument.split(',') for argument in sys.argv[1:]):
            sockets.append(socket.socket(type=socket.SOCK_STREAM if protocol == 'TCP' else socket.SOCK_DGRAM))
            sockets[-1].bind((address, int(port)))
            if protocol == 'TCP': sockets[-1].listen()
        print('running')
        while True:
            for ready in select.select(sockets, [], [])[0]:
                name = ready.getsockname()[0].encode()
                if ready.type == socket.SOCK_DGRAM: ready.sendto(name, ready.recvfrom(99)[1])
                else: ready.accept()[0].send(name)
        """;

    private const string Client = """
        import socket, sys
        client = socket.socket(type=socket.SOCK_STREAM if sys.argv[1] == 'TCP' else socket.SOCK_DGRAM)
        client.settimeout(1)
        client.connect((sys.argv[2], int(sys.argv[3])))
        if sys.argv[1] == 'UDP': client.send(b'?')
        print(client.recv(99).decode())
        """;

    private static string Instance(string more) =>
        $"vrrp_instance front {{\ninterface eth0\nvirtual_router_id 51\nvirtual_ipaddress {{\n{Vip}/24\n}}\n{more}\n}}\n";

    private static void Apply(ClusterNode node, string configuration)
    {
        var (input, output) = ($"{node.Directory}/keepalived.conf", $"{node.Directory}/imported.yaml");
        File.WriteAllText(input, configuration);
        File.WriteAllText(output, node.Cli("import", "keepalived", $"{node.Name}={input}").Output);
        node.Cli("apply", "-f", output);
    }
}
