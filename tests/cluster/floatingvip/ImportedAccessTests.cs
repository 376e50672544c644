using OverlayNet.TestHarness;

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
            .Contains("noaccept", StringComparison.Ordinal));

        bool Answers(string address) => Commands.In(cluster.Outside, "ping", "-c", "1", "-W", "2", address).Code == 0;
    }

    [Fact]
    public void The_manuals_forward_rule_restricts_each_of_two_virtual_servers_with_the_same_port()
    {
        const string Real = "192.0.2.254";
        string[] vips = [Vip, Excluded];
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        using var real = BackgroundProcess.In(cluster.Outside, "python3", "-uc", Servers, $"TCP,{Real},8080").Says("running");
        Apply(node, Instance($"use_vmac\nvirtual_ipaddress {{\n{Excluded}/24\n}}")
            + string.Concat(vips.Select(vip => $"virtual_server {vip} 80 {{\nreal_server {Real} 8080 {{\n}}\n}}\n")));

        foreach (var vip in vips)
        {
            Wait.Until($"{vip} answers", () => Ask(vip) == Real);
            Commands.AsRootIn(node.Netns, "iptables", ($"-A FORWARD -p tcp -m conntrack --ctorigdst {vip} --ctdir ORIGINAL " +
                "--ctorigdstport 80 ! -s 198.51.100.0/24 -j DROP").Split(' ')).Succeeded();
            Assert.Equal("", Ask(vip));
        }

        string Ask(string vip) => Commands.In(cluster.Outside, "python3", "-c", Client, "TCP", vip, "80").Text;
    }

    // The judge is the kernel: a socket on the host is behind the same input chains as keepalived's virtual server.
    [Theory]
    [InlineData(Vip, "iptables-nft -A INPUT -p tcp -m multiport --dports 80,81 ! -s 192.0.2.64/27 -j REJECT", null)]
    [InlineData(Vip, "iptables-nft -A INPUT -p tcp ! --syn -j ACCEPT; iptables-nft -A INPUT -f -j DROP; " +
        "iptables-nft -A INPUT -p tcp -m iprange --src-range 192.0.2.64-192.0.2.70 -j DROP", null)]
    [InlineData(Vip, "iptables-nft -N web; iptables-nft -A web -s 192.0.2.70 -j RETURN; iptables-nft -A web -j DROP; " +
        "iptables-nft -A INPUT -p tcp --dport 80 -j web", "iptables-nft-save -c")]
    [InlineData(Vip, "iptables-nft -t nat -A PREROUTING ! -s 192.0.2.64/27 -p tcp --dport 80 -j REDIRECT --to-ports 22", null)]
    [InlineData(Vip, "nft 'table ip f { chain p { type filter hook prerouting priority 0; " +
        $"ip daddr {Vip} ip saddr 192.0.2.70 drop; }}; }}'", null)]
    [InlineData(Vip, $"nft '{NftRules}'", null)]
    [InlineData(VipBed.Vip6, $"nft '{NftRules}'", "nft -j list ruleset")]
    [InlineData(VipBed.Vip6, "ip6tables-nft -A INPUT -p tcp --dport 80 -s 2001:db8:2::70/124 -j DROP", "ip6tables-nft-save")]
    public void A_virtual_server_admits_the_clients_that_the_input_chain_admitted(string vip, string rules, string? save)
    {
        using var cluster = Cluster.Start(1);
        var (node, outside) = (cluster.Nodes[0], cluster.Outside);
        var (subnet, length) = (vip[..^3], vip == Vip ? "24" : "64");
        string[] clients = [.. "63 64 70 71 95 96".Split(' ').Select(host => subnet + host)];
        foreach (var address in clients)
            Shell(outside, $"ip addr add {address}/{length} dev eth0 nodad");
        Shell(node.Netns, $"{rules}; ip addr add {vip}/{length} dev eth0 nodad");
        List<string> admitted;
        using (BackgroundProcess.In(node.Netns, "python3", "-uc", Servers, $"TCP,{vip},80").Says("running"))
            admitted = [.. clients.Where(client => Ask(client) == vip)];
        Assert.InRange(admitted.Count, 1, clients.Length - 1);
        Shell(node.Netns, $"ip addr del {vip}/{length} dev eth0; {save} >{node.Directory}/rules");
        using var real = BackgroundProcess.In(outside, "python3", "-uc", Servers, $"TCP,{clients[0]},8080").Says("running");

        Apply(node, Instance("", $"{vip}/{length}") + $"virtual_server {vip} 80 {{\nreal_server {clients[0]} 8080 {{\n}}\n}}\n",
            save is null ? [] : ["--firewall", $"{node.Name}={node.Directory}/rules"]);

        Wait.Until("the service answers", () => Ask(admitted[0]) == clients[0], seen: () => node.Log);
        Assert.Equal(admitted, clients.Where(client => Ask(client) == clients[0]));

        string Ask(string client) => Commands.In(outside, "python3", "-c",
            $"import socket; print(socket.create_connection(('{vip}', 80), 3, ('{client}', 0)).recv(99).decode())").Text;
        static void Shell(string netns, string script) => Commands.AsRootIn(netns, "sh", "-ec", script).Succeeded();
    }

    private const string NftRules = """
        table inet filter {
            set office { type ipv4_addr; flags interval; elements = { 192.0.2.64/29, 192.0.2.96 }; }
            chain input {
                type filter hook input priority 0; policy drop;
                ct state vmap { established : accept, invalid : drop }
                iif lo accept
                meta l4proto ipv6-icmp accept
                icmp type echo-request limit rate 5/second accept
                tcp flags & (fin | syn) == fin | syn drop
                udp dport != 53 accept
                ip saddr 192.0.2.70 log drop
                tcp dport < 1024 ip saddr @office accept
                ip6 saddr . tcp dport { 2001:db8:2::64 . 80, 2001:db8:2::95 . 81 } accept
            }
        }
        """;

    private const string Servers = """
        import select, socket, sys
        sockets = []
        for protocol, address, port in (argument.split(',') for argument in sys.argv[1:]):
            family = socket.AF_INET6 if ':' in address else socket.AF_INET
            sockets.append(socket.socket(family, socket.SOCK_STREAM if protocol == 'TCP' else socket.SOCK_DGRAM))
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

    private static string Instance(string more, string address = $"{Vip}/24") =>
        $"vrrp_instance front {{\ninterface eth0\nvirtual_router_id 51\nvirtual_ipaddress {{\n{address}\n}}\n{more}\n}}\n";

    private static void Apply(ClusterNode node, string configuration, params string[] options)
    {
        var (input, output) = ($"{node.Directory}/keepalived.conf", $"{node.Directory}/imported.yaml");
        File.WriteAllText(input, configuration);
        File.WriteAllText(output, node.Cli(["import", "keepalived", .. options, $"{node.Name}={input}"]).Output);
        node.Cli("apply", "-f", output);
    }
}
