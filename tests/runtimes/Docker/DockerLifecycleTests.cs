using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>This machine's Docker.</summary>
public sealed class DockerLifecycleTests(DockerCluster cluster) : DockerLifecycleScenarios(cluster), IClassFixture<DockerCluster>;

/// <summary>Traffic follows a container's health, pauses and stop signals. The containers run on the worker.</summary>
public abstract class DockerLifecycleScenarios(DockerCluster cluster) : IDisposable
{
    private const string Disposable = "test.checked";
    private static readonly string[] Healthcheck =
        ["--health-cmd", "test -e /ready", "--health-interval", "1s", "--health-retries", "1", "--label", Disposable];
    private readonly DockerHost _host = cluster.Hosts[1];

    public void Dispose()
    {
        GC.SuppressFinalize(this);
        // Each health check of a container that is left running would start three programs a second.
        _host.TryRun(["rm", "--force", .. _host.Run("ps", "--quiet", "--filter", $"label={Disposable}").Lines]);
        // 'doctor' in a later test would report those that have lost their last backend.
        cluster.Manager.TryCli(["service", "rm", "--force", .. cluster.Manager.Cli("service", "ls", "--quiet").Lines]);
    }

    [Fact]
    public void A_container_gets_traffic_only_while_it_is_healthy_and_neither_paused_nor_stopping()
    {
        var pool = Pool("cycle");
        Run("cycle-1", ["--network", "cycle-net", "--label", "overlaynet.service=cycle", "--stop-signal", "SIGWINCH", .. Healthcheck]);
        pool.Await("cycle-1", "starting");
        pool.IsServedBy("cycle-0");
        SetReady("cycle-1", pool);
        pool.IsServedBy("cycle-0", "cycle-1");

        _host.Run("kill", "-s", "HUP", "cycle-1");
        _host.Run("kill", "-s", "USR1", "cycle-1");
        _host.Run("pause", "cycle-1");
        pool.Await("cycle-1", "paused");
        pool.IsServedBy("cycle-0");
        Assert.Equal([_host.Address("cycle-0", "cycle-net")], pool.Resolve("tasks.cycle"));
        Assert.Equal("paused", cluster.Manager.Cli("endpoint", "ls", "--service", "cycle", "--format", "{{.State}}").Lines[1]);
        foreach (var output in new[] { pool.Table, cluster.Manager.TryCli("doctor").Output, cluster.Manager.Cli("events").Output })
            Assert.Contains("the container is paused", output, StringComparison.Ordinal);
        _host.Run("unpause", "cycle-1");
        pool.Await("cycle-1", "healthy");
        pool.IsServedBy("cycle-0", "cycle-1");

        _host.Exec("cycle-1", "rm", "/ready").Succeeded();
        pool.Await("cycle-1", "unhealthy");
        pool.IsServedBy("cycle-0");
        SetReady("cycle-1", pool);

        cluster.Manager.Cli("endpoint", "set-weight", "cycle-0", "0");
        pool.Await("cycle-1", "100.0%");
        using var open = pool.Client.Start("python3", "-uc", """
            import signal, socket
            signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
            connection = socket.create_connection(("cycle", 80))
            print("connected")
            signal.sigwait([signal.SIGTERM])
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            print(connection.makefile().read())
            """).Says("connected");
        cluster.Manager.Cli("endpoint", "set-weight", "cycle-0", "1");
        _host.Run("kill", "-s", "WINCH", "cycle-1");
        pool.Await("cycle-1", "stopping");
        pool.IsServedBy("cycle-0");
        Assert.Contains("cycle-1", open.End("TERM"), StringComparison.Ordinal);
    }

    [Fact]
    public void A_server_returns_after_a_thread_dump_and_keeps_its_connections_while_it_stops()
    {
        var pool = Pool("grace", "--drain", "1");
        using var open = pool.Client.Start("python3", "-uc", """
            import signal, socket, time
            signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
            connection = socket.create_connection(("grace", 80))
            print("connected")
            signal.sigwait([signal.SIGTERM])
            time.sleep(4)
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            print(connection.makefile().read())
            """).Says("connected");

        _host.Run("kill", "-s", "QUIT", "grace-0");
        Wait.Until("it was taken out", () => cluster.Manager.Cli("events").Lines
            .Any(line => line.Contains("grace-0", StringComparison.Ordinal) && line.Contains("stop signal", StringComparison.Ordinal)));
        pool.Await("grace-0", "healthy", TimeSpan.FromSeconds(20));
        _host.Run("kill", "-s", "TERM", "grace-0");
        pool.Await("grace-0", "stopping");

        Assert.Contains("grace-0", open.End("TERM"), StringComparison.Ordinal);
        Remove("grace", "grace-0");
    }

    [Fact]
    public void Doctor_on_another_node_names_a_container_that_keeps_restarting()
    {
        Pool("crash");
        _host.Run("run", "-d", "--name", "crash-1", "--restart", "always", "--network", "crash-net", "--label", "overlaynet.service=crash",
            "--label", Disposable, Images.Busybox, "false");

        Wait.Until("it is named", () => cluster.Manager.TryCli("doctor", "--quick").Output
            .Contains("containers keep restarting: crash-1 on node2", StringComparison.Ordinal));
        Remove("crash", "crash-0", "crash-1");
    }

    [Fact]
    public void The_state_counts_for_IPv6_published_ports_dnsrr_and_Consuls_API()
    {
        const string network = "all-net";
        cluster.Manager.Stop();
        cluster.Manager.Configure("consul.listen: 127.0.0.1:8500");
        cluster.Manager.Start();
        cluster.CreateNetwork(network, "--subnet", "10.75.0.0/24", "--subnet6", "fd00:75::/64");
        var vip6 = cluster.Manager.CliJson("service", "create", "--network", network, "--port", "8475:80", "all")["vip6"];
        cluster.Manager.Cli("service", "create", "--network", network, "--port", "80", "--endpoint-mode", "dnsrr", "direct");
        var pool = new ServicePool(cluster.Cluster.Attach("all-client", cluster.Manager, network), network, "all");
        string[] options = ["--network", network, "--label", "overlaynet.service=all,direct", "--stop-timeout", "600"];
        Run("all-0", options);
        pool.Await("all-0", "healthy");
        // Not a backend: it only has to start.
        _host.Run("run", "--rm", "--network", network, "--sysctl", "net.ipv6.conf.all.disable_ipv6=1", Images.Busybox, "resolve", "all");
        Run("all-1", [.. options, .. Healthcheck]);

        AssertUsed("starting", "all-0");
        SetReady("all-1", pool);
        AssertUsed("healthy", "all-0", "all-1");
        _host.Run("pause", "all-1");
        AssertUsed("paused", "all-0");
        _host.Run("unpause", "all-1");
        _host.Run("kill", "-s", "TERM", "all-1");
        AssertUsed("stopping", "all-0");

        void AssertUsed(string state, params string[] backends)
        {
            pool.Await("all-1", state);
            Assert.Equal(backends, pool.Client.Ask($"http://[{vip6}]/", 12).Distinct().Order());
            Assert.Equal(backends, Enumerable.Range(0, 12).Select(_ => Commands.In(cluster.Cluster.Outside, "curl", "-s", "-m", "5",
                $"http://{cluster.Manager.Address}:8475/").Text).Distinct().Order());
            Assert.Equal(backends.Select(name => _host.Address(name, network)).Order(), pool.Resolve("tasks.direct").Order());
            Assert.Subset(backends.ToHashSet(), pool.Client.Ask("http://direct/", 12).ToHashSet());
            Assert.Equal(backends.Length, JsonNode.Parse(Commands.In(cluster.Manager.Netns, "curl", "-s",
                "http://127.0.0.1:8500/v1/health/service/all?passing").Output)!.AsArray().Count);
        }
    }

    [Fact]
    public void A_container_that_is_attached_by_its_process_ID_follows_its_state_too()
    {
        var pool = Pool("pid");
        Run("pid-box", ["--network", "none", .. Healthcheck]);
        _host.Node.Cli("attach", "--network", "pid-net", "--service", "pid", "--name", "pid-1", "--pid",
            _host.Inspect("pid-box")["State"]!["Pid"]!.ToString());

        Assert.Equal("starting", cluster.Manager.Cli("endpoint", "ls", "--service", "pid", "--format", "{{.State}}").Lines[1]);
        _host.Exec("pid-box", "touch", "/ready").Succeeded();
        pool.Await("pid-1", "healthy");
        pool.IsServedBy("pid-0", "pid-box");
        _host.Run("pause", "pid-box");
        pool.Await("pid-1", "paused");
        pool.IsServedBy("pid-0");
    }

    [Fact]
    public void No_request_reaches_a_container_before_both_checks_pass_however_it_joined()
    {
        var pool = Pool("both", "--health", "http:/ok", "--health-interval", "500ms");
        cluster.Manager.Cli("service", "create", "--network", "both-net", "--port", "80", "unchecked");
        var steady = pool.Client.AskSteadily("http://both/");
        (string Name, string[] Options)[] ways =
        [
            ("label", ["--network", "both-net", "--label", "overlaynet.service=both"]),
            ("second", ["--network", "both-net", "--label", "overlaynet.service=unchecked,both"]),
            ("option", ["--network", "name=both-net,driver-opt=overlaynet.service=both"]),
            ("connect", ["--label", "overlaynet.service=both"]),
        ];
        foreach (var (name, options) in ways)
        {
            // One passes only the service's check, the other only Docker's.
            Run($"{name}-a", [.. options, .. Healthcheck]);
            Run($"{name}-b", options, "rm /www/ok");
        }
        foreach (var name in new[] { "connect-a", "connect-b" })
            _host.Run("network", "connect", "both-net", name);
        foreach (var (name, _) in ways)
        {
            pool.Await($"{name}-b", "starting");
            Wait.Until($"{name}-a passes the service's check", () => pool.Table.Split('\n')
                .Any(line => line.StartsWith($"{name}-a ", StringComparison.Ordinal) && line.Contains(" pass ", StringComparison.Ordinal)));
        }
        var seen = steady.Finish();
        Assert.Equal((0, "both-0"), (seen.Failed, string.Join(' ', seen.Backends.Keys)));

        foreach (var (name, _) in ways)
        {
            SetReady($"{name}-a", pool);
            _host.Exec($"{name}-b", "touch", "/www/ok").Succeeded();
            pool.Await($"{name}-b", "healthy");
        }
    }

    [Fact]
    public void Panic_mode_uses_an_unhealthy_container_but_not_one_that_never_passed_and_a_drain_outlasts_a_pause()
    {
        var pool = Pool("panic");
        string[] options = ["--network", "panic-net", "--label", "overlaynet.service=panic", .. Healthcheck];
        Run("panic-ill", options);
        Run("panic-never", options);
        SetReady("panic-ill", pool);
        _host.Exec("panic-ill", "rm", "/ready").Succeeded();
        pool.Await("panic-ill", "unhealthy");
        Wait.Until("Docker calls the other unhealthy", () =>
            (string?)_host.Inspect("panic-never")["State"]!["Health"]!["Status"] == "unhealthy");

        _host.Run("pause", "panic-0");
        pool.Await("panic-0", "paused");
        pool.IsServedBy("panic-ill");

        cluster.Manager.Cli("endpoint", "drain", "--detach", "panic-0");
        _host.Run("unpause", "panic-0");
        pool.Await("panic-0", "draining");
        pool.IsServedBy("panic-ill");
    }

    [Fact]
    public void What_happens_while_the_daemon_is_down_counts_and_a_container_that_survives_its_stop_signal_returns()
    {
        var pool = Pool("missed");
        foreach (var name in new[] { "missed-before", "missed-stop", "missed-pause" })
        {
            Run(name, ["--network", "missed-net", "--label", "overlaynet.service=missed", "--stop-timeout",
                name == "missed-before" ? "0" : "600"]);
            pool.Await(name, "healthy");
        }
        _host.Run("kill", "-s", "TERM", "missed-before");
        pool.Await("missed-before", "stopping");

        _host.Node.Kill();
        _host.Run("kill", "-s", "TERM", "missed-stop");
        _host.Run("pause", "missed-pause");
        _host.Node.Start();

        pool.Await("missed-stop", "stopping");
        pool.Await("missed-pause", "paused");
        pool.Await("missed-before", "healthy", TimeSpan.FromMinutes(2));
        pool.IsServedBy("missed-0", "missed-before");
    }

    [Fact]
    public void A_container_gets_traffic_on_a_host_whose_Docker_API_is_unreachable()
    {
        var pool = Pool("blind");
        var configuration = Path.Combine(_host.Node.Directory, "config.yaml");
        var (original, dead) = (File.ReadAllText(configuration), Path.Combine(_host.Directory, "dead.sock"));
        Restart(original.Replace(_host.Socket, dead, StringComparison.Ordinal));
        try
        {
            string[] options = ["--network", "name=blind-net,driver-opt=overlaynet.service=blind"];
            Run("blind-1", [options[0], $"{options[1]},driver-opt=overlaynet.name=blind-1"]);
            pool.Await("blind-1", "healthy");
            // Now the path exists, but refuses connections.
            File.WriteAllText(dead, "");
            Run("blind-2", [options[0], $"{options[1]},driver-opt=overlaynet.name=blind-2"]);
            pool.Await("blind-2", "healthy", TimeSpan.FromMinutes(1));
            pool.IsServedBy("blind-0", "blind-1", "blind-2");
        }
        finally
        {
            Restart(original);
        }

        void Restart(string settings)
        {
            _host.Node.Stop();
            File.WriteAllText(configuration, settings);
            _host.Node.Start();
        }
    }

    [Fact]
    public void Host_names_resolve_on_other_nodes_and_a_label_names_services_on_two_networks()
    {
        var pool = Pool("front");
        cluster.CreateNetwork("back-net");
        foreach (var service in new[] { "front", "admin" })
            cluster.Manager.Cli("service", "create", "--network", "back-net", "--port", "80", service);
        Run("named", ["--network", "front-net", "--network-alias", "front", "--hostname", "mq", "--domainname", "example.com", "--label",
            "overlaynet.service=nothing,admin,front"]);
        _host.Run("network", "connect", "--alias", "front", "back-net", "named");

        pool.Await("named", "healthy");
        foreach (var service in new[] { "front", "admin" })
            new ServicePool(pool.Client, "back-net", service).Await("named", "healthy");
        var findings = _host.Node.Cli("doctor", "--quick", "--verbose").Output;
        Assert.Contains("no service 'nothing'", findings, StringComparison.Ordinal);
        Assert.DoesNotContain("no service 'admin'", findings, StringComparison.Ordinal);
        foreach (var (container, name) in new[] { ("named", "mq"), ("named", "mq.example.com"),
            ("front-0", _host.Exec("front-0", "hostname").Text) })
            Assert.Equal([_host.Address(container, "front-net")], pool.Resolve(name));
    }

    /// <summary>A service NAME on a network NAME-net, with the healthy backend NAME-0.</summary>
    private ServicePool Pool(string name, params string[] options)
    {
        var network = $"{name}-net";
        cluster.CreateNetwork(network);
        cluster.Manager.Cli(["service", "create", "--network", network, "--port", "80", .. options, name]);
        var pool = new ServicePool(cluster.Cluster.Attach($"{name}-client", cluster.Manager, network), network, name);
        Run($"{name}-0", ["--network", network, "--label", $"overlaynet.service={name}"]);
        pool.Await($"{name}-0", "healthy");
        return pool;
    }

    /// <summary>Other tests of this cluster expect doctor to find no error.</summary>
    private void Remove(string service, params string[] containers)
    {
        _host.Run(["rm", "--force", .. containers]);
        Wait.Until("the service is removed", () => cluster.Manager.TryCli("service", "rm", service).Code == 0);
        Wait.Until("doctor has forgotten it",
            () => !_host.Node.TryCli("doctor", "--quick").Output.Contains($"service {service}", StringComparison.Ordinal));
    }

    /// <summary>Returns once the container's server listens.</summary>
    private void Run(string name, string[] options, string before = "true")
    {
        _host.Run(["run", "-d", "--name", name, .. options, Images.Busybox, "sh", "-c",
            $"mkdir /www; touch /www/ok; {before}; {ServicePool.Server(name)}"]);
        Wait.Until($"{name} listens", () => _host.Exec(name, "netstat", "-ltn").Output.Contains(":80 ", StringComparison.Ordinal));
    }

    private void SetReady(string name, ServicePool pool)
    {
        _host.Exec(name, "touch", "/ready").Succeeded();
        pool.Await(name, "healthy");
    }
}
