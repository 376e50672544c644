using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>This machine's Docker, on two hosts.</summary>
public sealed class DockerBootTests(DockerCluster cluster) : DockerBootScenarios(cluster), IClassFixture<DockerCluster>;

/// <summary>Containers with a restart policy come back while no manager is reachable, or while their node is drained.</summary>
public abstract class DockerBootScenarios(DockerCluster cluster) : IDisposable
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(180);
    private readonly DockerHost _manager = cluster.Hosts[0], _worker = cluster.Hosts[1];

    public void Dispose()
    {
        GC.SuppressFinalize(this);
        foreach (var host in cluster.Hosts)
        {
            if (host.TryRun("ps", "-aq").Lines is { Count: > 0 } containers)
                host.TryRun(["rm", "-f", .. containers]);
        }
    }

    [Fact]
    public void After_a_power_cut_with_the_worker_first_every_container_returns_and_works()
    {
        foreach (var node in cluster.Cluster.Nodes)
        {
            node.Stop();
            node.Configure("tunnel.userspace: true");
            node.Start();
        }
        Wait.Until("every node has its key", () =>
            cluster.Manager.Get("/v1/nodes").AsArray().All(node => node!["tunnel"] is not null));
        cluster.CreateNetwork("cut-net", "--subnet", "10.71.0.0/24", "--subnet6", "fd00:71::/64");
        cluster.CreateNetwork("cut-safe", "--encrypted");
        cluster.Manager.Cli("service", "create", "--network", "cut-net", "--port", "8471:80", "--health", "tcp:80", "shop");
        Serve(_manager, "far", "cut-net");
        Serve(_worker, "api", "cut-net", "--label", "overlaynet.service=shop");
        Serve(_worker, "fixed", "cut-net", "--ip", "10.71.0.200", "--ip6", "fd00:71::200");
        Serve(_worker, "fixed6", "cut-net", "--ip6", "fd00:71::201");
        Serve(_worker, "safe", "cut-safe");
        _worker.Run("network", "connect", "cut-safe", "api");
        Ledger.Balances(cluster, "cut-net");

        PowerSwitch.Cut(_worker);
        PowerSwitch.Cut(_manager);
        PowerSwitch.Boot(_worker);
        AssertWorksLocally();
        PowerSwitch.Cut(_worker);
        PowerSwitch.Boot(_worker);
        AssertWorksLocally();
        _worker.Node.Kill();
        _worker.Node.Start();
        AssertWorksLocally();

        Assert.Contains("5 endpoints waiting for a manager", _worker.Node.TryCli("status").Output, StringComparison.Ordinal);
        Wait.Until("doctor names them",
            () => _worker.Node.TryCli("doctor", "--quick", "--json").Output.Contains("endpoints.pending", StringComparison.Ordinal));
        Assert.Contains("no reserved address", _worker.TryRun("run", "--rm", "--network", "cut-net", Images.Busybox, "true").Error,
            StringComparison.Ordinal);
        var address = _worker.Address("api", "cut-net");
        _worker.Run("exec", "-d", "fixed", "sh", "-c",
            "(echo before; until [ -e /go ]; do sleep 0.2; done; echo after; sleep 60) | nc shop 80 >/echoed");
        Wait.Until("a connection is open", () => _worker.Exec("fixed", "cat", "/echoed").Lines is ["api", "before"]);

        PowerSwitch.Boot(_manager);

        Ledger.Balances(cluster, "cut-net");
        Ledger.Balances(cluster, "cut-safe");
        Assert.Equal(address, _worker.Address("api", "cut-net"));
        Assert.Equal(("api", "fixed"), (Ask(_manager, "far", "shop"), Ask(_manager, "far", "fd00:71::200")));
        _worker.Exec("fixed", "touch", "/go").Succeeded();
        Wait.Until("the connection is still open", () => _worker.Exec("fixed", "cat", "/echoed").Lines is ["api", "before", "after"]);

        void AssertWorksLocally()
        {
            AwaitRunning(4);
            Wait.Until("the service has its backend", () => Ask(_worker, "fixed", "shop") == "api", Timeout,
                () => _worker.Node.TryCli("endpoint", "ls").Output);
            Assert.Equal(("fixed", "fixed6"), (Ask(_worker, "api", "10.71.0.200"), Ask(_worker, "api", "fd00:71::201")));
            Assert.Equal("safe", Ask(_worker, "api", "safe"));
            Assert.Equal("api", Commands.In(cluster.Cluster.Outside, "socat", "-T2", "-u", $"TCP:{_worker.Node.Address}:8471", "-").Text);
            _worker.Exec("api", "ping", "-c", "1", "-W", "5", Cluster.OutsideAddress).Succeeded();
        }
    }

    [Fact]
    public void After_a_power_cut_requests_from_another_node_never_reach_a_container_that_got_the_address_of_another()
    {
        string[] swapped = ["red", "blue"];
        cluster.CreateNetwork("swap-net", "--subnet", "10.73.0.0/24", "--subnet6", "fd00:73::/64");
        Serve(_manager, "client", "swap-net");
        Serve(_worker, "same", "swap-net", "--ip", "10.73.0.200", "--ip6", "fd00:73::200");
        foreach (var (name, port) in swapped.Zip([8473, 8474]))
        {
            cluster.Manager.Cli("service", "create", "--network", "swap-net", "--port", $"{port}:80", $"{name}-service");
            Serve(_worker, name, "swap-net", "--label", $"overlaynet.service={name}-service");
        }
        // The test starts them itself, to decide which address each gets.
        _worker.Run(["update", "--restart", "no", .. swapped]);
        Ledger.Balances(cluster, "swap-net");
        Wait.Until("both services answer", () => swapped.All(name => Ask(_manager, "client", $"{name}-service") == name));
        var before = swapped.ToDictionary(name => _worker.Address(name, "swap-net"));
        var addresses6 = swapped.Select(name => (string)_worker.Inspect(name)["NetworkSettings"]!["Networks"]!["swap-net"]!
            ["GlobalIPv6Address"]!).ToList();
        var vips = swapped.Select(name => cluster.Manager.CliJson("service", "inspect", $"{name}-service")[0]!)
            .SelectMany(service => new[] { (string)service["vip4"]!, (string)service["vip6"]! }).ToList();

        cluster.Manager.Stop();
        try
        {
            PowerSwitch.Cut(_worker);
            PowerSwitch.Boot(_worker);
            AwaitRunning(1);
            _worker.Run("start", "red");
            if (before[_worker.Address("red", "swap-net")] == "red")
                _worker.Run("stop", "red");
            _worker.Run("start", "blue");
            _worker.Run("start", "red");
            Assert.Equal(["blue", "red"], swapped.Select(name => before[_worker.Address(name, "swap-net")]));
            AssertBlocked();
            _worker.Node.Kill();
            _worker.Node.Start();
            AssertBlocked();
        }
        finally
        {
            cluster.Manager.Start();
        }

        Ledger.Balances(cluster, "swap-net");
        Wait.Until("names and services lead to their containers",
            () => swapped.All(name => Ask(_manager, "client", name) == name && Ask(_manager, "client", $"{name}-service") == name));

        void AssertBlocked()
        {
            Wait.Until("the container with its own address is reachable", () => Ask(_manager, "client", "10.73.0.200") == "same");
            Assert.Equal("same", Ask(_manager, "client", "fd00:73::200"));
            Assert.All(before.Keys.Concat(addresses6).Concat(vips), target => Assert.Equal("", Ask(_manager, "client", target)));
            foreach (var name in swapped)
            {
                Wait.Until("the service works on its node", () => Ask(_worker, "same", $"{name}-service") == name);
                Assert.Equal("client", Ask(_worker, name, "client"));
            }
            Assert.Equal(("same", ""), (Datagram(_manager, "client", _worker, "same"), Datagram(_manager, "client", _worker, "red")));
            Assert.Equal("client", Datagram(_worker, "red", _manager, "client"));
        }
    }

    [Fact]
    public void After_a_clean_shutdown_thirty_containers_return_while_the_manager_does_not_answer()
    {
        cluster.CreateNetwork("many-net", "--subnet", "10.72.0.0/24", "--subnet6", "fd00:72::/64");
        Parallel.For(0, 30, new() { MaxDegreeOfParallelism = 4 }, i => Serve(_worker, $"many{i}", "many-net"));
        Serve(_worker, "crashing", "many-net");
        Ledger.Balances(cluster, "many-net");
        PowerSwitch.ShutDown(_worker);
        Assert.Empty(cluster.Endpoints("many-net"));

        Commands.Run("kill", "-STOP", Cluster.Number(cluster.Manager.Pid)).Succeeded();
        try
        {
            PowerSwitch.Boot(_worker);
            AwaitRunning(31);
            for (var crash = 1; crash <= 3; crash++)
            {
                var state = _worker.Inspect("crashing")["State"]!;
                Commands.Run("kill", "-KILL", state["Pid"]!.ToString()).Succeeded();
                Wait.Until("the container has restarted", () => _worker.Inspect("crashing")["State"] is { } now
                    && (string?)now["Status"] == "running" && (string?)now["StartedAt"] != (string?)state["StartedAt"], Timeout,
                        _worker.LogTail);
            }
            Assert.Equal("many29", Ask(_worker, "crashing", "many29"));
        }
        finally
        {
            Commands.Run("kill", "-CONT", Cluster.Number(cluster.Manager.Pid));
        }

        Ledger.Balances(cluster, "many-net");
        _worker.Run(["rm", "-f", .. _worker.Run("ps", "-aq").Lines]);
        Wait.Until("nothing stays reserved", () => JsonNode.Parse(Commands.Run("curl", "-sSf", "--unix-socket", cluster.Manager.Socket,
            "http://localhost/v1/snapshot").Succeeded().Output)!["reservations"] is null, Timeout);
    }

    [Fact]
    public void On_a_drained_node_containers_restart_and_get_no_traffic_until_it_is_active()
    {
        cluster.CreateNetwork("drain-net");
        cluster.Manager.Cli("service", "create", "--network", "drain-net", "--port", "80", "pool");
        Serve(_manager, "stays", "drain-net", "--label", "overlaynet.service=pool");
        Serve(_worker, "returns", "drain-net", "--label", "overlaynet.service=pool");
        Ledger.Balances(cluster, "drain-net");
        cluster.Manager.Cli("node", "drain", _worker.Node.Name);
        try
        {
            PowerSwitch.ShutDown(_worker);
            PowerSwitch.Boot(_worker);
            AwaitRunning(1);
            Ledger.Balances(cluster, "drain-net");

            Assert.Equal(["stays"], Backends());
            Assert.Equal("returns", Ask(_manager, "stays", _worker.Address("returns", "drain-net")));
            Assert.Contains("does not accept new endpoints",
                _worker.TryRun("run", "--rm", "--network", "drain-net", Images.Busybox, "true").Error, StringComparison.Ordinal);
        }
        finally
        {
            cluster.Manager.Cli("node", "activate", _worker.Node.Name);
        }
        Wait.Until("both backends get traffic", () => Backends() is ["returns", "stays"]);

        List<string> Backends() => [.. _manager.Exec("stays", "sh", "-c", "for i in $(seq 20); do nc pool 80 </dev/null; done")
            .Succeeded().Lines.Distinct().Order(StringComparer.Ordinal)];
    }

    /// <summary>A container that answers on port 80 with its name, and then echoes.</summary>
    private static void Serve(DockerHost host, string name, string network, params string[] options) => host.Run(
        ["run", "-d", "--restart", "always", "--stop-timeout", "0", "--name", name, "--network", network, .. options, Images.Busybox,
            "nc", "-ll", "-p", "80", "-e", "sh", "-c", $"echo {name}; exec cat"]);

    private static string Ask(DockerHost host, string from, string target) =>
        host.Exec(from, "sh", "-c", $"nc -w 5 {target} 80 </dev/null").Text;

    /// <summary>The reply to a UDP request for a server that answers with its container's name; empty: none came.</summary>
    private static string Datagram(DockerHost clientHost, string client, DockerHost serverHost, string server)
    {
        static string Enter(DockerHost host, string name) => $"-n -t {host.Inspect(name)["State"]!["Pid"]}";
        var (inClient, inServer) = (Enter(clientHost, client), Enter(serverHost, server));
        return Commands.Run("sh", "-c", $"""
            nsenter {inServer} timeout 30 socat UDP4-RECVFROM:5000 'SYSTEM:read request; echo {server}' >/dev/null 2>&1 &
            until nsenter {inServer} ss -Hlun 'sport = 5000' | grep -q .; do sleep 0.05; done
            echo request | nsenter {inClient} socat -t 2 - UDP4:{serverHost.Address(server, "swap-net")}:5000
            kill $! 2>/dev/null; wait
            """).Text;
    }

    private void AwaitRunning(int count) => Wait.Until($"{count} containers run",
        () => _worker.TryRun("ps", "-q", "--filter", "status=running").Lines.Count == count, Timeout, _worker.LogTail);
}
