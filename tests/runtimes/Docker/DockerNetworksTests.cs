using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>This machine's Docker, on two hosts.</summary>
public sealed class DockerNetworksTests(DockerCluster cluster) : DockerNetworksScenarios(cluster), IClassFixture<DockerCluster>;

/// <summary>Containers on several networks, and networks that Docker removes.</summary>
public abstract class DockerNetworksScenarios(DockerCluster cluster)
{
    private static readonly string[] OurDriver = ["network", "create", "-d", "overlaynet", "--ipam-driver", "overlaynet"];
    private readonly DockerHost _one = cluster.Hosts[0], _two = cluster.Hosts[1];

    [Fact]
    public void Connecting_networks_keeps_the_default_route_and_open_connections()
    {
        cluster.CreateNetwork("m-edge", "--subnet", "10.81.0.0/24", "--subnet6", "fd81::/64");
        cluster.CreateNetwork("a-dual", "--subnet", "10.81.1.0/24", "--subnet6", "fd81:1::/64");
        cluster.CreateNetwork("a-internal", "--internal");
        cluster.Manager.Cli("service", "create", "--network", "m-edge", "--port", "8443:443", "proxy");
        Echo("proxy1", "--network", "m-edge", "--label", "overlaynet.service=proxy");
        using var inbound = Connect(_one.Node.Address, 8443);
        using var inbound6 = Connect(_one.Node.Address6, 8443);
        var before = DefaultGateways("proxy1");
        Assert.Equal(["10.81.0.1", "fd81::1"], before);

        foreach (var (verb, network) in new[] { ("connect", "a-dual"), ("connect", "a-internal"), ("disconnect", "a-dual") })
        {
            _one.Run("network", verb, network, "proxy1");
            Assert.Equal(before, DefaultGateways("proxy1"));
            inbound.AssertAlive();
            inbound6.AssertAlive();
        }
    }

    [Fact]
    public void A_backend_on_two_networks_sees_the_clients_address_through_either_node_and_network()
    {
        (string Name, int Port)[] services = [("k-first", 8461), ("k-second", 8462)];
        foreach (var (name, port) in services)
        {
            cluster.CreateNetwork(name);
            cluster.Manager.Cli("service", "create", "--network", name, "--keep-client-address", "--port", $"{port}:443", name);
        }
        Echo("kept", "--network", "name=k-first,driver-opt=overlaynet.service=k-first");
        _one.Run("network", "connect", "--driver-opt", "overlaynet.service=k-second", "k-second", "kept");

        var connections = services.SelectMany(_ => cluster.Hosts, (service, host) => Connect(host.Node.Address, service.Port)).ToList();

        var sandbox = _one.Sandbox("kept");
        var clients = Commands.Run("nsenter", $"--net={sandbox}", "ss", "-Htn", "state", "established").Succeeded().Lines
            .Select(line => IPEndPoint.Parse(line.Trim().Split(' ')[^1]).Address.MapToIPv4().ToString());
        Assert.Equal(connections.Select(_ => ServiceCluster.OutsideAddress), clients);
        connections.ForEach(connection => connection.Dispose());
    }

    [Fact]
    public void A_bridge_that_is_connected_later_does_not_keep_the_default_route()
    {
        cluster.CreateNetwork("m-first", "--subnet", "10.82.0.0/24");
        cluster.Manager.Cli("service", "create", "--network", "m-first", "--port", "8444:443", "first");
        Echo("first1", "--network", "m-first", "--label", "overlaynet.service=first");
        using var inbound = Connect(_one.Node.Address, 8444);

        foreach (var bridge in new[] { "b-bridge", "a-bridge" })
        {
            _one.Run("network", "create", bridge);
            _one.Run("network", "connect", bridge, "first1");
            inbound.AssertAlive();
            AwaitGateways("first1", "10.82.0.1");
        }

        // Docker restores this route at the disconnect, and a resync may see it before the daemon has handled the event.
        var restored = (string)_one.Inspect("first1")["NetworkSettings"]!["Networks"]!["b-bridge"]!["Gateway"]!;
        string[] route = [$"--net=/proc/{_one.Inspect("first1")["State"]!["Pid"]}/ns/net", "ip", "route"];
        Commands.Run("nsenter", [.. route, "add", "default", "via", restored]).Succeeded();
        cluster.Manager.Cli("service", "create", "--network", "m-first", "later");
        var revision = (long)cluster.Manager.Status()["registryRevision"]!;
        Wait.Until("a resync", () => (long)_one.Node.Status()["comparedRevision"]! >= revision, TimeSpan.FromMinutes(3));
        Assert.Equal([restored, "10.82.0.1"], DefaultGateways("first1"));
        Commands.Run("nsenter", [.. route, "del", "default", "via", restored]).Succeeded();

        _one.Run("network", "disconnect", "a-bridge", "first1");
        inbound.AssertAlive();
        AwaitGateways("first1", "10.82.0.1");

        _one.Run("network", "disconnect", "m-first", "first1");
        AssertEgress("first1");
    }

    [Theory]
    [InlineData("plain")]
    [InlineData("published", "-p", "8445:443")]
    public void A_container_on_a_bridge_keeps_its_route_until_the_bridge_is_disconnected(string name, params string[] options)
    {
        cluster.CreateNetwork($"a-{name}");
        _one.Run("network", "create", $"z-{name}");
        Echo(name, ["--network", $"z-{name}", .. options]);
        using var inbound = options.Length > 0 ? Connect(_one.Node.Address, 8445) : null;
        var before = DefaultGateways(name);

        _one.Run("network", "connect", $"a-{name}", name);
        Ledger.Balances(cluster, $"a-{name}");
        Assert.Equal(before, DefaultGateways(name));
        inbound?.AssertAlive();

        _one.Run("network", "disconnect", $"z-{name}", name);
        AssertEgress(name);
    }

    [Fact]
    public void The_next_network_takes_over_the_default_route_and_the_route_to_the_resolver()
    {
        cluster.CreateNetwork("t-front");
        cluster.CreateNetwork("t-back", "--internal");
        cluster.CreateNetwork("t-next", "--subnet", "10.83.0.0/24");
        _two.Run("run", "-d", "--name", "t-db", "--network", "t-back", Images.Busybox, "sleep", "1d");
        Echo("job", "--network", "t-front");
        _one.Run("network", "connect", "t-back", "job");
        _one.Run("network", "connect", "t-next", "job");
        Ledger.Balances(cluster, "t-back");

        _one.Run("network", "disconnect", "t-front", "job");
        Assert.Equal(["10.83.0.1"], DefaultGateways("job"));
        AssertEgress("job");

        _one.Run("network", "disconnect", "t-next", "job");
        Assert.Empty(DefaultGateways("job"));
        Assert.Equal(["0", "32766", "32767"], Ip("job", "rule").Select(rule => $"{rule!["priority"]}"));
        Assert.Equal(_two.Address("t-db", "t-back"), _one.Exec("job", "resolve", "t-db").Succeeded().Text);
    }

    [Fact]
    public void A_starting_container_gets_the_same_default_route_every_time()
    {
        cluster.CreateNetwork("s-b");
        cluster.CreateNetwork("s-a", "--subnet", "10.84.0.0/24");
        cluster.CreateNetwork("s-c");
        _one.Run("create", "--name", "same", "--network", "s-b", Images.Busybox, "sleep", "1d");
        _one.Run("network", "connect", "s-c", "same");
        _one.Run("network", "connect", "s-a", "same");
        for (var round = 0; round < 4; round++)
        {
            _one.Run("restart", "-t", "0", "same");
            Assert.Equal("10.84.0.1", DefaultGateways("same")[0]);
        }
    }

    [Fact]
    public void Stopped_containers_start_right_after_a_prune_with_their_settings()
    {
        cluster.CreateNetwork("p-net", "--subnet", "10.85.0.0/24");
        _two.Run([.. OurDriver, "--ipam-opt", "overlaynet.network=p-net", "-o", "overlaynet.network=p-net", "p-linked"]);
        _two.Run("run", "-d", "--name", "p-other", "--network", "p-linked", Images.Busybox, "sleep", "1d");
        _two.Run("run", "-d", "--name", "pruned", "--network", "name=p-net,alias=nick,ip=10.85.0.77,driver-opt=overlaynet.weight=7",
            Images.Busybox, "sleep", "1d");
        string[][] removals = [["network", "prune", "-f"], ["network", "rm", "p-net"]];
        foreach (var removal in removals)
        {
            _two.Run("stop", "-t", "0", "pruned", "p-other");
            Assert.Contains("p-net", _two.Run(removal).Lines);
            _two.Run("start", "pruned", "p-other");
            AssertSettings(_two, "pruned", "p-net", "10.85.0.77");
        }
    }

    [Fact]
    public void Stopped_containers_start_after_a_removal_that_the_daemon_missed()
    {
        cluster.CreateNetwork("d-net");
        _two.Run("run", "--name", "missed", "--network", "d-net", Images.Busybox, "true");
        _two.Node.Kill();
        try
        {
            // Docker tries the driver for 15 s, three times.
            Commands.Run(TimeSpan.FromMinutes(3), "/usr/bin/docker", "-H", $"unix://{_two.Socket}", "network", "rm", "d-net").Succeeded();
        }
        finally
        {
            _two.Node.Start();
        }
        cluster.AwaitNetwork("d-net");
        var id = _two.Run("network", "inspect", "-f", "{{.Id}}", "d-net").Text;
        Wait.Until("the container is on the new network", () => (string?)Entry(_two, "missed", "d-net")?["NetworkID"] == id);
        _two.Run("start", "-a", "missed");
    }

    [Fact]
    public void A_Compose_network_is_shared_by_hosts_and_stays_while_a_stopped_container_uses_it()
    {
        // Compose creates its networks so, and uses an existing one only if it has these labels.
        _one.Run([.. OurDriver, "--label", "com.docker.compose.project=shop", "--label", "com.docker.compose.network=net", "shop_net"]);
        _one.Run("run", "--name", "shop-1", "--network", "shop_net", Images.Busybox, "true");
        cluster.AwaitNetwork("shop_net");
        Assert.Equal("net", _two.Run("network", "inspect", "-f", "{{index .Labels \"com.docker.compose.network\"}}", "shop_net").Text);
        _two.Run("run", "--name", "shop-2", "--network", "shop_net", Images.Busybox, "true");

        foreach (var (host, container) in new[] { (_one, "shop-1"), (_two, "shop-2") })
        {
            _one.Run("network", "rm", "shop_net");
            host.Run("start", "-a", container);
            host.Run("rm", container);
        }

        _one.Run("network", "rm", "shop_net");
        Assert.NotEqual(0, cluster.Manager.TryCli("network", "inspect", "shop-net").Code);
        Wait.Until("it is gone from the other Docker", () => _two.TryRun("network", "inspect", "shop_net").Code != 0);
    }

    [Fact]
    public void Containers_are_on_their_networks_after_the_host_leaves_a_swarm()
    {
        cluster.CreateNetwork("w-net");
        foreach (var (network, subnet) in new[] { ("w-busy", "10.86.0.0/24"), ("w-idle", "10.86.1.0/24") })
        {
            // As an earlier release left it: the only Docker network for the overlay network, and attachable.
            cluster.CreateNetwork(network, "--subnet", subnet);
            _one.Run([.. OurDriver, "--attachable", "--subnet", subnet, "--label", "overlaynet.managed=true", "--ipam-opt",
                $"overlaynet.network={network}", "-o", $"overlaynet.network={network}", $"{network}-old"]);
            _one.Run("network", "rm", network);
        }
        Echo("w-new", "--network", "w-net");
        Echo("w-old", "--network", "name=w-busy-old,alias=nick,ip=10.86.0.77,driver-opt=overlaynet.weight=7");
        _one.Run("run", "--name", "w-stopped", "--network", "w-idle-old", Images.Busybox, "true");
        var untouched = (string?)Entry(_one, "w-new", "w-net")!["EndpointID"];
        _one.Run("swarm", "init", "--advertise-addr", _one.Node.Address, "--data-path-port", "7789");
        Wait.Until("the unused network is replaced",
            () => _one.TryRun("network", "inspect", "-f", "{{.Attachable}}", "w-idle-old").Text == "false");

        _one.Run("swarm", "leave", "--force");

        Assert.Equal(untouched, (string?)Entry(_one, "w-new", "w-net")?["EndpointID"]);
        Wait.Until("the container is reconnected", () => (string?)Entry(_one, "w-old", "w-busy-old")?["IPAddress"] is { Length: > 0 });
        AssertSettings(_one, "w-old", "w-busy-old", "10.86.0.77");
        AssertEgress("w-old");
        _one.Run("start", "-a", "w-stopped");
    }

    [Fact]
    public void The_remedy_for_IPv6_without_a_subnet_works()
    {
        Assert.Contains("--subnet, such as fd00:1::/64", _one.TryRun([.. OurDriver, "--ipv6", "six"]).Error, StringComparison.Ordinal);
        _one.Run([.. OurDriver, "--ipv6", "--subnet", "fd00:1::/64", "six"]);
        _one.Run("run", "--rm", "--network", "six", Images.Busybox, "ping", "-6", "-c", "1", "-W", "5", "fd00:1::1");
    }

    [Fact]
    public void A_clash_between_a_service_and_docker_p_is_reported_whichever_came_first()
    {
        cluster.CreateNetwork("clash");
        _one.Run("network", "create", "clash-bridge");
        Echo("clash-early", "--network", "clash-bridge", "-p", "8451:443");
        string[] create = ["service", "create", "--network", "clash", "clash", "--port"];
        Assert.Contains("docker -p", cluster.Manager.TryCli([.. create, "8451:443"]).Error, StringComparison.Ordinal);

        cluster.Manager.Cli([.. create, "8452:443"]);
        Wait.Until("the port is published",
            () => Commands.AsRootIn(_one.Node.Netns, "nft", "list", "ruleset").Output.Split(' ', '\n', '\t').Contains("8452"));
        foreach (var mapping in new[] { "8452:443", "127.0.0.1:8452:443" })
        {
            Echo("clash-late", "--network", "clash-bridge", "-p", mapping);
            Wait.Until($"status reports the clash with {mapping}", IsReported);
            _one.Run("rm", "-f", "clash-late");
            Wait.Until("the report is gone", () => !IsReported(), seen: () => _one.Node.TryCli("status").Output);
        }
        _one.Run("rm", "-f", "clash-early");
        cluster.Manager.Cli("service", "rm", "clash");

        bool IsReported() => _one.Node.TryCli("status").Lines.Any(line => line.Contains("FAILED", StringComparison.Ordinal)
            && line.Contains("the service published the port first", StringComparison.Ordinal));
    }

    protected void Echo(string name, params string[] options) =>
        _one.Run(["run", "-d", "--name", name, .. options, Images.Busybox, "nc", "-ll", "-p", "443", "-e", "cat"]);

    /// <summary>A connection from outside the cluster.</summary>
    protected EchoConnection Connect(string address, int port) => EchoConnection.Open(cluster.Cluster.Outside, address, port);

    protected void AwaitGateways(string container, params string[] gateways) =>
        Wait.Until($"the default route of {container} is through {gateways[0]}", () => DefaultGateways(container).SequenceEqual(gateways),
            seen: () => Ip(container, "route", "show", "table", "all").ToJsonString());

    private static JsonNode? Entry(DockerHost host, string container, string network) =>
        host.Inspect(container)["NetworkSettings"]!["Networks"]![network];

    private static void AssertSettings(DockerHost host, string container, string network, string address)
    {
        var entry = Entry(host, container, network)!;
        Assert.Equal(address, (string?)entry["IPAddress"]);
        Assert.Contains("nick", entry["Aliases"]!.AsArray().Select(alias => (string?)alias));
        Assert.Equal("7", (string?)entry["DriverOpts"]!["overlaynet.weight"]);
    }

    private void AssertEgress(string container) => _one.Exec(container, "ping", "-c", "1", "-W", "5", Cluster.OutsideAddress).Succeeded();

    /// <summary>Until the next resync, our fallback route may duplicate Docker's. That pair counts once.</summary>
    private List<string> DefaultGateways(string container)
    {
        const int FallbackMetric = 28534;
        var routes = Ip(container, "route", "show", "default").Concat(Ip(container, "-6", "route", "show", "default"))
            .Select(route => (Gateway: (string)route!["gateway"]!, Metric: (int?)route["metric"] ?? 0)).ToList();
        return routes.Where(route => route.Metric != FallbackMetric
                || !routes.Exists(other => other.Gateway == route.Gateway && other.Metric < FallbackMetric))
            .Select(route => route.Gateway).ToList();
    }

    private JsonArray Ip(string container, params string[] arguments) => JsonNode.Parse(Commands.Run("nsenter",
        [$"--net=/proc/{_one.Inspect(container)["State"]!["Pid"]}/ns/net", "ip", "-j", .. arguments]).Succeeded().Output)!.AsArray();
}
