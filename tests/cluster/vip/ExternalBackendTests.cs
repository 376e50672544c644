using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>
/// A service whose backends are servers on a host that knows nothing of the cluster: the one by address at a port of its own, the other by
/// name.
/// Node 1 has no container of the network.
/// </summary>
public sealed class ExternalBackendTests : IDisposable
{
    private const string Network = "app", OtherAddress = "198.51.100.2",
        OutsideAddress6 = "2001:db8:51::1", OtherAddress6 = "2001:db8:51::2", Host = "db.outside.example";
    private const string Floating = "192.0.2.100", Floating6 = "2001:db8:2::100";
    private const int Published = 18432;
    private readonly Cluster _cluster = Cluster.Start(3);
    private readonly List<BackgroundProcess> _processes = [];
    private BackgroundProcess? _nameServer;

    public void Dispose()
    {
        foreach (var process in _processes)
            process.Dispose();
        _nameServer?.Dispose();
        _cluster.Dispose();
    }

    [Fact]
    public void Every_client_reaches_them_while_they_die_drain_and_move()
    {
        var manager = _cluster.Nodes[0];
        Commands.Run("ip", "-n", _cluster.Outside, "addr", "add", $"{OtherAddress}/32", "dev", "lo").Succeeded();
        Commands.Run("ip", "-n", _cluster.Outside, "addr", "add", $"{OtherAddress6}/128", "dev", "lo", "nodad").Succeeded();
        Answer(Cluster.OutsideAddress, OutsideAddress6);
        var one = Serve("one", 8081, Cluster.OutsideAddress, OutsideAddress6);
        Serve("two", 8082, Cluster.OutsideAddress, OutsideAddress6);
        Serve("moved", 8082, OtherAddress, OtherAddress6);
        manager.Cli("network", "create", "--subnet", "10.63.0.0/24", "--subnet6", "fd00:63::/64", Network);
        manager.Cli("service", "create", "--network", Network, "--port", $"{Published}:80", "--health", "tcp", "--health-option",
            "interval=500ms", "--health-option", "hold=1s",
            "--backend", $"{Cluster.OutsideAddress}:8081", "--backend", $"[{OutsideAddress6}]:8081", "--backend", $"{Host}:8082", "db");
        manager.Cli("vip", "create", "--address", $"{Floating}/24", "--address", $"{Floating6}/64", "--vrid", "51", "--interface", "eth0",
            "--priority", "node3=100", "--service", "db", "--port", "80", "front");
        var client = _cluster.Attach("client", _cluster.Nodes[1], Network);
        Clients(client, "one", "two");

        one.Dispose();
        Clients(client, "two");
        one = Serve("one", 8081, Cluster.OutsideAddress, OutsideAddress6);
        Clients(client, "one", "two");

        manager.Cli("endpoint", "drain", $"{Cluster.OutsideAddress}:8081");
        manager.Cli("endpoint", "drain", $"[{OutsideAddress6}]:8081");
        Clients(client, "two");

        Answer(OtherAddress, OtherAddress6);
        Clients(client, "moved");
        Assert.Contains(OtherAddress, client.Exec("dig", "+short", "tasks.db").Text, StringComparison.Ordinal);
        // A name server that is silent changes nothing.
        _nameServer!.Dispose();
        _nameServer = null;
        manager.Cli("endpoint", "activate", $"{Cluster.OutsideAddress}:8081");
        manager.Cli("endpoint", "activate", $"[{OutsideAddress6}]:8081");
        Clients(client, "one", "moved");
        Assert.All(_processes, process => Assert.DoesNotContain("10.63.0.", process.Output, StringComparison.Ordinal));
    }

    /// <summary>Waits until a container, its node and a client outside are answered by these servers and no others, over both
    /// families.</summary>
    private void Clients(Container client, params string[] servers)
    {
        var manager = _cluster.Nodes[0];
        var service = manager.CliJson("service", "inspect", "db")[0]!;
        foreach (var vip in new[] { (string)service["vip4"]!, $"[{(string)service["vip6"]!}]" })
        {
            Answered($"container to {vip}", client.Netns, $"http://{vip}/");
            Answered($"node to {vip}", client.Node.Netns, $"http://{vip}/");
        }
        foreach (var floating in new[] { Floating, $"[{Floating6}]" })
            Answered($"outside to the floating VIP {floating}", _cluster.Outside, $"http://{floating}/");
        // Node 1 only leads in; node 2 has a container of the network.
        foreach (var node in _cluster.Nodes.Take(2))
        {
            Answered($"outside to {node.Name}", _cluster.Outside, $"http://{node.Address}:{Published}/");
            Answered($"outside to {node.Name} over IPv6", _cluster.Outside, $"http://[{node.Address6}]:{Published}/");
        }

        void Answered(string what, string netns, string url)
        {
            var last = "";
            Wait.Until($"{what}: {string.Join(" and ", servers)}", () =>
            {
                var result = Commands.In(netns, "curl", "-s", "-m", "5", "-H", "Connection: close", $"{url}?[1-8]");
                last = $"{result}\n{manager.TryCli("service", "backends", "db").Output}";
                return result.Code == 0 && result.Lines.Select(line => line.Split(' ')[0]).Distinct().Order(StringComparer.Ordinal)
                    .SequenceEqual(servers.Order(StringComparer.Ordinal));
            }, seen: () => last);
        }
    }

    private BackgroundProcess Serve(string name, int port, params string[] addresses)
    {
        var process = BackgroundProcess.In(_cluster.Outside, Tree.Library("echo_server.py"), [name, Cluster.Number(port), .. addresses]);
        _processes.Add(process);
        return process;
    }

    /// <summary>
    /// The name's addresses from now on. The server is not restarted: a query that met the gap would be answered from the cache, and
    /// with the old addresses for the next 30 s.
    /// </summary>
    private void Answer(string address4, string address6)
    {
        var hosts = Path.Combine(_cluster.Directory, "hosts");
        File.WriteAllText(hosts, $"{address4} {Host}\n{address6} {Host}\n");
        if (_nameServer is not null)
            Commands.Run("kill", "-HUP", Cluster.Number(_nameServer.Pid)).Succeeded();
        _nameServer ??= BackgroundProcess.In(
            _cluster.Outside, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--bind-interfaces",
            $"--listen-address={Cluster.OutsideAddress}", $"--addn-hosts={hosts}", "--local-ttl=1").Says($"read {hosts}");
    }
}
