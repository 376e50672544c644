using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Health;

/// <summary><c>service wait</c> and <c>service rollout</c>.</summary>
[Collection(HealthClusterTests.Name)]
public sealed class DeploymentTests(HealthCluster health)
{
    private static readonly string Overlaynet = Path.Combine(Tree.Out, "overlaynet");

    private ClusterNode Worker => health.Cluster.Nodes[1];

    [Fact]
    public void Wait_names_the_failing_backend_and_returns_once_it_gets_traffic()
    {
        using var service = health.Empty("http:/", "--health-interval", "200ms");
        var good = service.Add($"{service.Name}-good", health.Manager);
        var late = service.Add($"{service.Name}-late", Worker, serve: false);
        var waited = Worker.Cli("service", "wait", service.Name);
        Assert.Equal((good.Name, ""), (waited.Text, waited.Error));

        var failed = Worker.TryCli("service", "wait", service.Name, "--healthy", "2", "--timeout", "1s");
        Assert.Equal((1, ""), (failed.Code, failed.Output));
        Assert.Contains("has 1 of 2 healthy backends after 1s", failed.Error, StringComparison.Ordinal);
        Assert.Contains($"{late.Name} on node2 is starting: health check from node2", failed.Error, StringComparison.Ordinal);
        Assert.DoesNotContain(good.Name, failed.Error, StringComparison.Ordinal);
        Assert.Equal(1, Worker.TryCli("service", "wait", service.Name, "--node", "node2", "--timeout", "0").Code);
        Assert.Contains("start 1 more container", Worker.TryCli("service", "wait", service.Name, "--healthy", "3", "--timeout", "0").Error,
            StringComparison.Ordinal);

        late.Serve(80);
        Assert.Equal(2, Worker.CliJson("service", "wait", service.Name, "--healthy", "2").AsArray().Count);
        Assert.Contains(health.Clients[2].Ask($"http://{service.Name}/", 40), line => line.StartsWith(late.Name, StringComparison.Ordinal));

        health.Manager.Cli("endpoint", "set-weight", late.Name, "0");
        Assert.Contains($"{late.Name} on node2 is at weight 0",
            health.Manager.TryCli("service", "wait", service.Name, "--healthy", "2", "--timeout", "0").Error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_starting_backend_gets_traffic_once_the_check_that_it_fails_is_removed()
    {
        using var service = health.Empty("http:/");
        var (first, second) = (service.Add($"{service.Name}-1", Worker, serve: false),
            service.Add($"{service.Name}-2", Worker, serve: false));
        health.Manager.Cli("endpoint", "set-health", "--health", "tcp:81", second.Name);

        health.Manager.Cli("service", "update", "--health", "none", service.Name);
        Assert.Equal(first.Name, Worker.Cli("service", "wait", "--timeout", "30s", service.Name).Text);
        health.Manager.Cli("endpoint", "set-health", "--health", "none", second.Name);
        Worker.Cli("service", "wait", "--healthy", "2", "--timeout", "30s", service.Name);

        using var further = health.Empty("http:/");
        var both = health.Cluster.Attach($"{service.Name}-3", Worker, HealthCluster.Network, $"{service.Name},{further.Name}");
        health.Manager.Cli("service", "update", "--health", "none", further.Name);
        Worker.Cli("service", "wait", "--timeout", "30s", further.Name);
        both.Remove();
    }

    [Fact]
    public void A_drain_can_name_this_nodes_container_when_another_nodes_endpoint_has_its_name()
    {
        using var service = health.Service("http:/", "--health-interval", "200ms");
        var other = service.Backends[0];
        var own = health.Cluster.Attach($"{other.Name}-node2", Worker, HealthCluster.Network, service.Name, "--alias", other.Name);

        Worker.Cli("endpoint", "drain", "--local", other.Name);
        Assert.Equal(("draining", "healthy"),
            (health.Apis[0].State(service.Name, own.Name), health.Apis[0].State(service.Name, other.Name)));
        Worker.Cli("endpoint", "activate", "--local", other.Name);
        Assert.NotEqual("draining", health.Apis[0].State(service.Name, own.Name));
        Assert.Equal(2, Worker.TryCli("endpoint", "drain", "--local", "nobody").Code);

        var mirror = health.Cluster.Attach($"{own.Name}-node1", health.Manager, HealthCluster.Network, service.Name, "--alias", own.Name);
        Assert.Contains("is on another node", health.Manager.Cli("endpoint", "drain", own.Name).Error, StringComparison.Ordinal);
        own.Remove();
        mirror.Remove();
    }

    [Fact]
    public void A_name_stands_for_the_services_that_one_cluster_file_has_on_several_networks()
    {
        var file = Path.Combine(health.Manager.Directory, "both.yaml");
        File.WriteAllText(file, """
            name: both
            networks: {left: {}, right: {}}
            services: [{name: both, network: left}, {name: both, network: right}]
            """);
        health.Manager.Cli("apply", "-f", file);
        var container = health.Cluster.Attach("on-both", Worker, "left", "both");
        Assert.Equal(1, Worker.TryCli("service", "wait", "both", "--timeout", "0").Code);

        container.Attach("right", "both");
        Assert.Equal("on-both", Worker.Cli("service", "wait", "both").Text);
        var states = Worker.Cli("service", "rollout", "--force", "both", "--", Overlaynet, "--socket", health.Manager.Socket, "endpoint",
            "ls",
            "--node", "node2", "--format", "{{.Name}} {{.State}}");
        Assert.Equal(2, states.Lines.Count(line => line == "on-both draining"));

        health.Manager.Cli("service", "create", "--network", HealthCluster.Network, "both");
        Assert.Equal(2, Worker.TryCli("service", "wait", "both").Code);
        health.Manager.Cli("service", "rm", "--network", HealthCluster.Network, "both");
        container.Remove();
    }

    [Theory]
    [InlineData("wait no-such-service", "no-such-service")]
    [InlineData("wait NAME --node no-such-node", "no-such-node")]
    [InlineData("wait NAME --healthy 0", "--healthy")]
    [InlineData("wait NAME --timeout soon", "--timeout")]
    [InlineData("rollout no-such-service -- true", "no-such-service")]
    [InlineData("rollout --dc other NAME -- true", "--dc")]
    [InlineData("rollout NAME", "CMD")]
    public void Bad_input_is_refused_without_waiting(string arguments, string named)
    {
        using var service = health.Empty("http:/");
        var result = health.Manager.TryCli(["service", .. arguments.Replace("NAME", service.Name, StringComparison.Ordinal).Split(' ')]);
        Assert.Equal(2, result.Code);
        Assert.Contains(named, result.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Rollout_on_a_worker_waits_for_a_connection_for_the_whole_drain_time_and_does_not_cut_it()
    {
        // Longer than a worker waits for a manager's answer to other requests.
        using var service = health.Empty("tcp", "--health-interval", "200ms", "--drain", "10");
        service.AwaitState(service.Add($"{service.Name}-own", Worker).Name, "healthy");
        using var held = health.Clients[2].Start("python3", "-uc", $"""
            import signal, socket
            signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
            connection = socket.create_connection(("{service.Name}", 80))
            print("open")
            signal.sigwait([signal.SIGTERM])
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            print(connection.recv(15))
            """).Says("open");
        service.AwaitState(service.Add($"{service.Name}-other", health.Manager).Name, "healthy");

        var result = Worker.Cli("service", "rollout", service.Name, "--", "sh", "-c", "sleep 3; echo ran");

        Assert.Equal("ran", result.Lines[0]);
        Assert.Contains("the drain timeout expired with 1 connections still open", result.Error, StringComparison.Ordinal);
        Assert.Contains(" 200", held.End("TERM"), StringComparison.Ordinal);
    }

    [Fact]
    public void Rollout_runs_the_program_while_this_nodes_backends_get_no_traffic()
    {
        using var service = health.Service("http:/", "--health-interval", "200ms");
        var own = service.Backends[1];
        var result = Worker.Cli("service", "rollout", service.Name, "--", "nsenter", $"--net={health.Clients[2].NetnsPath}", "curl", "-sS",
            "-H", "Connection: close", $"http://{health.Manager.CliJson("service", "inspect", service.Name)[0]!["vip4"]}/[1-30]");
        var answers = result.Lines.SkipLast(1).Where(line => line.StartsWith(service.Name, StringComparison.Ordinal)).ToList();
        Assert.Equal(30, answers.Count);
        Assert.DoesNotContain(answers, line => line.StartsWith(own.Name, StringComparison.Ordinal));
        // The program replaced nothing, so the backend is back.
        Assert.Equal(own.Name, result.Lines[^1]);

        var failed = Worker.TryCli("service", "rollout", service.Name, "--", "sh", "-c", "echo \"$1\"; exit 7", "sh", "$(id); *");
        Assert.Equal((1, "$(id); *"), (failed.Code, failed.Text));
        Assert.Contains("sh failed with exit code 7", failed.Error, StringComparison.Ordinal);
        Assert.Equal("healthy", health.Apis[0].State(service.Name, own.Name));

        var late = service.Add($"{service.Name}-late", Worker, serve: false);
        Assert.Contains("has 1 of 2 healthy backends on node node2",
            Worker.TryCli("service", "rollout", "--timeout", "0", service.Name, "--", "true").Error, StringComparison.Ordinal);
        service.Remove(late);

        var lost = Worker.TryCli("service", "rollout", "--timeout", "1s", service.Name, "--", Overlaynet, "--socket", Worker.Socket,
            "endpoint", "set-weight", own.Name, "0");
        Assert.Equal(1, lost.Code);
        Assert.Contains("has 0 of 1 healthy backends on node node2", lost.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Rollout_refuses_to_drain_the_last_backend_of_the_containers_other_service()
    {
        using var service = health.Service("http:/", "--health-interval", "200ms");
        health.Manager.Cli("service", "create", "--network", HealthCluster.Network, "--port", "80", "solo");
        var shared = health.Cluster.AddBackend("in-two", Worker, HealthCluster.Network, $"{service.Name},solo");
        service.AwaitState(shared.Name, "healthy");

        var refused = Worker.TryCli("service", "rollout", service.Name, "--", "echo", "ran");

        shared.Remove();
        health.Manager.Cli("service", "rm", "--force", "--network", HealthCluster.Network, "solo");
        Assert.Equal((1, ""), (refused.Code, refused.Output));
        Assert.Contains("service 'solo' has no healthy backend on another node", refused.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Rollout_refuses_to_drain_the_last_backend_and_undoes_the_drain_when_interrupted()
    {
        using var service = health.Empty("http:/", "--health-interval", "200ms", "--drain", "600");
        var only = service.Add($"{service.Name}-only", Worker);
        service.AwaitState(only.Name, "healthy");
        var refused = Worker.TryCli("service", "rollout", service.Name, "--", "echo", "ran");
        Assert.Equal((1, ""), (refused.Code, refused.Output));
        Assert.Contains("no healthy backend on another node", refused.Error, StringComparison.Ordinal);

        Assert.Contains("no backend on another node", health.Manager.Cli("node", "drain", "node2").Error, StringComparison.Ordinal);
        Wait.Until("node2 knows", () => (string?)Worker.CliJson("node", "inspect", "node2")[0]!["availability"] == "drain");
        var drained = Worker.TryCli("service", "rollout", "--force", service.Name, "--", "echo", "ran");
        health.Manager.Cli("node", "activate", "node2");
        Assert.Equal((1, ""), (drained.Code, drained.Output));
        Assert.Contains("node node2 is drained", drained.Error, StringComparison.Ordinal);
        Worker.Cli("service", "wait", service.Name);

        // An open connection keeps the drain from ending.
        var vip = health.Manager.CliJson("service", "inspect", service.Name)[0]!["vip4"];
        using var connection = BackgroundProcess.In(health.Clients[0].Netns, "bash", "-c",
            $"exec 3<>/dev/tcp/{vip}/80; echo connected; exec sleep 600").Says("connected");
        using var rollout = BackgroundProcess.InHost(Overlaynet, "--socket", Worker.Socket, "service", "rollout", "--force", service.Name,
            "--", "echo", "ran");
        service.AwaitState(only.Name, "draining");
        Assert.Contains("interrupted before echo was started", rollout.End("TERM"), StringComparison.Ordinal);
        service.AwaitState(only.Name, "healthy");
    }
}
