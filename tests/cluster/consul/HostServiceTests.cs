using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Consul;

/// <summary>Services that run on a node itself, and register through its Consul API.</summary>
public sealed class HostServiceTests(ITestOutputHelper output)
{
    private const string Server = """
        import http.server
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(int(self.path[1:4]))
                self.send_header("Location", "/" + self.path[4:])
                self.end_headers()
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                self.send_response(200 if (body, self.headers["Host"], self.headers["X-Key"]) == (b"ping", "shop", "hunter2") else 400)
                self.end_headers()
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 8080), Handler)
        print("ready")
        server.serve_forever()
        """;

    [Fact]
    public void A_worker_registers_and_checks_a_service_that_hosts_and_containers_resolve()
    {
        using var cluster = Cluster.Start(2, 4, ConsulClient.Settings);
        var (manager, worker) = (new ConsulClient(cluster.Nodes[0].Netns), new ConsulClient(cluster.Nodes[1].Netns));
        cluster.Nodes[0].Cli("network", "create", "app");
        var client = cluster.Attach("client", cluster.Nodes[0], "app");
        using var server = BackgroundProcess.In(worker.Netns, "python3", "-uc", Server).Says("ready");

        worker.Register("{'Name':'api','ID':'a/../1','Port':8080,'Tags':['v1']," +
            "'Checks':[{'TTL':'10m'},{'HTTP':'http://localhost:8080/200','Interval':'1s'}]}");
        manager.Until("api", "a/../1:8080");
        Assert.Equal("", manager.Dig("api.service.consul"));
        worker.Put("check/pass/service:a/../1:1");

        manager.Until("api?passing&tag=v1", "a/../1:8080");
        Assert.Equal("1 1 8080 node2.node.dc1.consul.", manager.Dig("+tcp", "api.service.consul", "SRV"));
        Assert.StartsWith("192.0.2.2 ", client.Exec("getent", "ahostsv4", "v1.api.service.dc1.consul").Text, StringComparison.Ordinal);
        Assert.Equal("192.0.2.2", Commands.In(manager.Netns, "dig", "+short", "@169.254.53.53", "node2.node.consul").Text);
        Assert.Matches("REFUSED", Commands.In(manager.Netns, "dig", "@127.0.0.1", "-p", "8600", "example.com").Text);
        Assert.Empty(cluster.Nodes[0].CliJson("service", "ls").AsArray());
        Assert.All(cluster.Nodes, node => Assert.Equal(7, Commands.In(cluster.Outside, "curl", "-sm", "5", $"{node.Address}:8080").Code));
        Assert.Equal(404, manager.TryPut("service/deregister/a/../1"));

        server.Kill();
        manager.Until("api?passing", "");
        Assert.Equal("", manager.Dig("api.service.consul"));
        worker.Put("service/deregister/a/../1");
        manager.Until("api", "");
    }

    [Fact]
    public void Checks_are_judged_as_Consul_judges_them()
    {
        using var cluster = Cluster.Start(1, 4, [.. ConsulClient.Settings, "consul.scriptChecks: true"]);
        var agent = new ConsulClient(cluster.Nodes[0].Netns);
        using var server = BackgroundProcess.In(agent.Netns, "python3", "-uc", Server).Says("ready");
        const string url = "'HTTP':'http://localhost:8080/";
        (string Fields, string Status)[] checks =
        [
            (url + "204'", "passing"), (url + "429'", "warning"), (url + "503'", "critical"), (url + "302200'", "passing"),
            (url + "302500'", "critical"), (url + "302200','DisableRedirects':true", "critical"),
            (url + "?hunter2','Method':'POST','Body':'ping','Header':{'Host':['shop'],'X-Key':['hunter2']}", "passing"),
            (url + "500','failures_before_warning':1,'failures_before_critical':1000", "warning"),
            ("'TCP':'0.0.0.0:8080'", "passing"), ("'TCP':':9'", "critical"), ("'UDP':'127.0.0.1:8600'", "passing"),
            ("'UDP':'127.0.0.1:9'", "critical"), ("'GRPC':'localhost:8080/a'", "critical"), ("'TTL':'1s'", "critical"),
            ("'Args':['true']", "passing"), ("'Args':['false']", "warning"), ("'Args':['sh','-c','exit 2']", "critical"),
            ("'Args':['sleep','60']", "critical"),
        ];

        agent.Register("{'Name':'api','Checks':[" + string.Join(',', checks.Select((check, i) =>
            $"{{'CheckID':'{i:00}',{check.Fields},'Interval':'1s','Timeout':'3s'," +
            $"'Status':'{(check.Status == "passing" ? "critical" : "passing")}'}}")) + "]}");

        Wait.Until("every check has its status", () => agent.Get("health/checks/api").AsArray().Select(check => (string?)check!["Status"])
            .SequenceEqual(checks.Select(check => check.Status)), seen: () => agent.Get("agent/checks").ToJsonString());
        Wait.Until("failures add up, however often the check is registered again", () =>
        {
            agent.Register("{'Name':'dead','Check':{'TCP':':9','Interval':'1s','Status':'passing','FailuresBeforeCritical':4}}");
            return agent.Instances("dead?passing") == "";
        });
        Assert.DoesNotContain("hunter2", agent.Get("health/checks/api").ToJsonString(), StringComparison.Ordinal);
    }

    [Fact]
    public void Other_hosts_need_the_token_and_a_worker_cannot_write_for_another_node()
    {
        using var cluster = Cluster.Start(2, 4, ConsulClient.Settings);
        var (node, file) = (cluster.Nodes[1], $"{cluster.Directory}/token");
        var (local, remote) = (new ConsulClient(node.Netns), new ConsulClient(cluster.Outside, node.Address));
        local.Register("{'Name':'api','Port':80,'Check':{'TTL':'10m'}}");
        string[] writes = ["service/register", "check/register", "check/pass/service:api", "check/deregister/service:api",
            "service/maintenance/api?enable=true", "maintenance?enable=true", "service/deregister/api"];
        int Write(ConsulClient client, string path) => client.TryPut(path, path[0] == 's' ? "{'Name':'db'}" : "{'Name':'c','TTL':'1m'}");
        string Publish(ClusterNode owner) => Commands.AsRootIn(node.Netns, "curl", "-so", "/dev/null", "-w", "%{http_code}", "--json",
            """{"remove":["none"]}""", "--unix-socket", node.Socket, $"http://localhost/v1/nodes/{owner.Id}/registrations").Text;

        Assert.All(writes, path => Assert.Equal(403, Write(remote, path)));
        Assert.Equal("api:80", remote.Instances("api"));
        Assert.Equal(("200", "403"), (Publish(node), Publish(cluster.Nodes[0])));

        node.Stop();
        node.Configure($"consul.tokenFile: {file}");
        node.Start();
        Wait.Until("a missing file refuses everything", () => local.Send("GET", "agent/self").Status == 500);
        Assert.Contains("consul.tokenFile", node.TryCli("status").Output, StringComparison.Ordinal);
        File.WriteAllText(file, "s3cret\n");

        Assert.All([local, remote, remote with { Token = "s3cre" }], client => Assert.Equal(403, client.Send("GET", "agent/self").Status));
        Assert.Equal(200, remote.Send("GET", "agent/self?token=s3cret").Status);
        Assert.All(writes, path => Assert.Equal(200, Write(remote with { Token = "s3cret" }, path)));
    }

    [Fact]
    public void Registrations_survive_crashes_outages_and_a_restore_and_end_with_their_node()
    {
        using var cluster = Cluster.Start(2, 4, [.. ConsulClient.Settings, "manager.unmanagedAfter: 8s"]);
        var (first, second, backup) = (cluster.Nodes[0], cluster.Nodes[1], $"{cluster.Directory}/backup");
        var (manager, worker) = (new ConsulClient(first.Netns), new ConsulClient(second.Netns));
        worker.Register("{'Name':'api','ID':'old','Port':1}");
        first.Cli("backup", "--output", backup);

        first.Kill();
        worker.Register("{'Name':'api','ID':'new','Port':2,'Check':{'TTL':'10m'}}");
        worker.Put("check/pass/service:new");
        worker.Put("service/deregister/old");
        second.Kill();
        Start(second);
        Assert.Equal(["new"], worker.Get("agent/services").AsObject().Select(one => one.Key));
        Assert.Equal("192.0.2.2", worker.Dig("api.service.consul"));
        Start(first);
        manager.Until("api?passing", "new:2");

        second.Kill();
        manager.Until("api?passing", "");
        first.Cli("restore", "--force", backup);
        manager.Until("api", "old:1");
        Start(second);
        manager.Until("api?passing", "new:2");

        second.Cli("leave");
        manager.Until("api", "");
        Assert.False(Directory.Exists($"{second.State}/consul"));
    }

    [Fact]
    public void A_dead_host_fails_serfHealth_and_a_stopped_daemon_does_not()
    {
        using var cluster = Cluster.Start(4, 4, ConsulClient.Settings);
        var (manager, stopped, dead) = (new ConsulClient(cluster.Nodes[0].Netns), cluster.Nodes[1], cluster.Nodes[2]);
        foreach (var node in new[] { stopped, dead })
            new ConsulClient(node.Netns).Register($"{{'Name':'api','ID':'{node.Name}','Port':80}}");
        manager.Until("api?passing", "node2:80 node3:80");
        string SerfHealth(ClusterNode node) =>
            $"{manager.Get($"health/node/{node.Name}").AsArray().Single(check => $"{check!["CheckID"]}" == "serfHealth")!["Status"]}";

        // It stops first, so it would be the first to fail.
        stopped.Kill();
        Commands.In(dead.Netns, "ip", "link", "set", "eth0", "down").Succeeded();

        var took = Wait.Until("the dead host has left the name", () => manager.Dig("api.service.consul") == stopped.Address);
        Latency.Report(output, "a dead host without containers left its .consul names", took, 10);
        Assert.Equal(("passing", "critical"), (SerfHealth(stopped), SerfHealth(dead)));
    }

    [Fact]
    public void The_key_value_store_is_empty_and_the_rest_is_refused_with_a_reason()
    {
        using var cluster = Cluster.Start(1, 4, ConsulClient.Settings);
        var agent = new ConsulClient(cluster.Nodes[0].Netns);
        CommandResult Key(string query) => Commands.In(agent.Netns, "curl", "-sm", "3", "-w", "%{http_code} %header{X-Consul-Index}",
            $"127.0.0.1:8500/v1/kv/a/b{query}");

        var config = agent.Get("agent/self")["Config"]!;
        Assert.Equal(("1.8.0", $"{cluster.Nodes[0].Status()["version"]}"),
            ($"{config["Version"]}", $"{config["OverlayNetVersion"]}"));
        Assert.Equal(("404 1", "404 1"), (Key("").Text, Key("?recurse&index=1&wait=100ms").Text));
        Assert.Equal(28, Key("?index=1").Code);
        Assert.All([("PUT", "kv/a", "key-value"), ("DELETE", "kv/a", "key-value"), ("PUT", "txn", "key-value"),
            ("PUT", "session/create", "sessions"), ("GET", "agent/connect/ca/roots", "Connect"), ("GET", "health/connect/a", "Connect")],
            one => Assert.Matches($"501, .*{one.Item3}", agent.Send(one.Item1, one.Item2).ToString()));
        Assert.All(["'Connect':{'SidecarService':{}}", "'Kind':'connect-proxy'", "'Prot':80", "'Address':'0.0.0.0'", "'Address':'a b'",
            "'Name':'b'", "'ID':'\\ud800'", "'Checks':{}", "'Check':{'Args':['true']}", "'Check':{'TCP':'a'}", "'Weights':{'Passing':0}",
            "'Check':{'TTL':'1s','Status':'good'}", "'Check':{'TTL':'1s','CheckID':'serfHealth'}"],
            field => Assert.Equal(400, agent.TryPut("service/register", $"{{'Name':'a',{field}}}")));
        Assert.Empty(agent.Get("agent/services").AsObject());
    }

    [Fact]
    public void A_large_answer_is_truncated_and_a_forwarded_domain_wins()
    {
        using var cluster = Cluster.Start(1, 4, ConsulClient.Settings);
        var (node, agent) = (cluster.Nodes[0], new ConsulClient(cluster.Nodes[0].Netns));
        string Dig(params string[] options) => Commands.In(node.Netns, "dig", ["@169.254.53.53", "api.service.consul", .. options]).Text;
        for (var i = 1; i <= 40; i++)
            agent.Register($"{{'Name':'api','ID':'{i}','Address':'198.51.100.{i}','Port':80}}");
        agent.Register("{'Name':'named','Address':'localhost'}");

        Assert.Matches("flags: qr aa tc .* ANSWER: 29,", Dig("+noedns", "+ignore"));
        Assert.Matches("ANSWER: 40, AUTHORITY: 0, ADDITIONAL: 41", Dig("SRV"));
        string[] asHAProxy = ["+bufsize=512", "+nocookie", "+ignore"];
        Assert.Matches("flags: qr aa rd ra; .* ANSWER: 29,", Dig(asHAProxy));
        Assert.All(["A", "SRV"], type =>
        {
            var answers = Enumerable.Range(0, 5).Select(_ => Dig([.. asHAProxy, "+short", type])).ToList();
            Assert.Single(answers.DistinctBy(answer => string.Join(' ', answer.Split('\n').Order())));
            Assert.NotEqual(1, answers.Distinct().Count());
        });
        Wait.Until("the host name is resolved", () => agent.Dig("named.service.consul") == "127.0.0.1");

        using var other = BackgroundProcess.In(cluster.Outside, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv",
            "--address=/consul/203.0.113.7").Says("started");
        node.Stop();
        node.Configure("dns.domains: [consul=192.0.2.254]");
        Start(node);
        Assert.Equal(("203.0.113.7", "203.0.113.7"), (Dig("+short"), agent.Dig("api.service.consul")));
    }

    internal static void Start(ClusterNode node)
    {
        node.Start();
        Wait.Until($"{node.Name} serves Consul's API", () => new ConsulClient(node.Netns).Send("GET", "agent/self").Status == 200);
    }
}
