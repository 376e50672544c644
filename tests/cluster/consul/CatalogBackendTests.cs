using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Consul;

/// <summary>Containers and external backends are both instances in the catalog and backends of a service VIP.</summary>
public sealed class CatalogBackendTests
{
    [Fact]
    public void A_container_has_its_own_ports_and_checks_and_the_VIP_follows_all_of_them()
    {
        using var cluster = Cluster.Start(2, 4, ConsulClient.Settings);
        var (manager, agent) = (cluster.Nodes[0], new ConsulClient(cluster.Nodes[1].Netns));
        manager.Cli("network", "create", "app");
        manager.Cli("network", "create", "other");
        var (web, stranger) = (cluster.Attach("web1", cluster.Nodes[1], "app"), cluster.Attach("stranger", manager, "other"));
        web.Serve(80);
        // A backend that has passed again is 'recovering' for the default ramp of 30 s.
        var timeout = TimeSpan.FromSeconds(60);
        void Until(params string[] states) => Wait.Until($"the backend is {states[0]}", () => states.Contains(
            string.Join(' ', manager.Get("/v1/services/web/backends").AsArray().Select(one => one!["state"]))),
            timeout, () => manager.Cli("service", "backends", "web").Output + agent.Get("agent/checks"));

        agent.Register($"{{'Name':'web','ID':'a','Address':'{web.Address}','Port':80," +
            "'Checks':[{'HTTP':'http://localhost/','Interval':'1s'},{'CheckID':'ready','TTL':'10m','Status':'passing'}]}");
        agent.Register($"{{'Name':'web','ID':'b','Address':'{web.Address}','Port':81}}");
        agent.Until("web?passing", "a:80 b:81");
        Assert.Equal(web.Address, web.Exec("dig", "+short", "web.service.consul").Text);
        Assert.Matches("NXDOMAIN", stranger.Exec("dig", "web.service.consul").Text);

        manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        Until("healthy");
        agent.Put("check/fail/ready");
        Until("unhealthy");
        Assert.Equal("b:81", agent.Instances("web?passing"));
        Commands.AsRootIn(agent.Netns, "curl", "-sf", "--unix-socket", cluster.Nodes[1].Socket, "--json", """{"status":"pass"}""",
            "http://localhost/v1/endpoints/web1/check").Succeeded();
        Until("recovering", "healthy");
        agent.Until("web?passing", "a:80 b:81");

        agent.Put("service/maintenance/a?enable=true");
        Until("maintenance");
        agent.Put("service/maintenance/a?enable=false");
        Until("healthy");
        agent.Put("check/deregister/ready");
        cluster.Nodes[1].Kill();
        HostServiceTests.Start(cluster.Nodes[1]);
        web.KillServer();
        Until("unhealthy");
        agent.Put("check/deregister/service:a:1");
        Until("recovering", "healthy");
        agent.Put("service/deregister/a");
        Until("");
        web.Remove();
        agent.Until("web", "");
        Wait.Until("its file is gone", () => Directory.GetFiles($"{cluster.Nodes[1].State}/consul").Length == 0);
    }

    [Fact]
    public void A_container_registers_itself_under_its_host_name()
    {
        using var cluster = Cluster.Start(1, 4, ConsulClient.Settings);
        var node = cluster.Nodes[0];
        node.Cli("network", "create", "app");
        var server = cluster.Attach("server", node, "app", null, "--alias", "3f2a9c51b7e0");
        server.Serve(8080);

        // As Spring Cloud sends it.
        new ConsulClient(server.Netns, node.Address).Register("{'ID':'orders-8080','Name':'orders','Address':'3f2a9c51b7e0','Port':8080," +
            "'Check':{'HTTP':'http://3f2a9c51b7e0:8080/actuator/health','Interval':'1s'}}");

        var agent = new ConsulClient(node.Netns);
        agent.Until("orders?passing", "orders-8080:8080");
        Assert.Equal(server.Address, agent.Dig("orders.service.consul"));
        Wait.Until("the service VIP leads to it", () => server.Exec("curl", "-sfm", "3", "http://orders:8080/").Code == 0);
    }

    [Fact]
    public void The_instances_of_one_container_do_not_affect_each_other()
    {
        using var cluster = Cluster.Start(1, 4, ConsulClient.Settings);
        var (node, agent) = (cluster.Nodes[0], new ConsulClient(cluster.Nodes[0].Netns));
        node.Cli("network", "create", "app");
        var (server, client) = (cluster.Attach("server", node, "app"), cluster.Attach("client", node, "app"));
        server.Serve(80);
        void Register(string name, string id, string check = "") =>
            agent.Register($"{{'Name':'{name}','ID':'{id}','Address':'{server.Address}','Port':80,'Check':{{{check}}}}}");
        void Expect(string web, string admin) => Assert.All([("web", web), ("admin", admin)], one =>
        {
            agent.Until($"{one.Item1}?passing", one.Item2);
            Wait.Until($"the VIP of {one} agrees", () => client.Exec("curl", "-sm", "3", one.Item1).Code == (one.Item2.Length > 0 ? 0 : 7),
                seen: () => node.Cli("endpoint", "inspect", "server").Output);
        });

        Register("web", "w", "'TCP':'localhost:80','Interval':'1s'");
        Register("admin", "stale", "'TTL':'10m'");
        Register("admin", "a", "'TTL':'10m','Status':'passing'");
        Assert.Equal("a:80 stale:80", agent.Instances("admin"));
        Expect("w:80", "a:80");
        agent.Put("service/maintenance/w?enable=true");
        Expect("", "a:80");
        agent.Put("service/maintenance/w?enable=false");
        Expect("w:80", "a:80");
        agent.Put("service/deregister/stale");
        agent.Put("service/maintenance/w?enable=true");
        agent.Put("service/maintenance/a?enable=true");
        agent.Put("service/deregister/w");
        Register("web", "w");
        Expect("w:80", "");
        agent.Put("service/maintenance/a?enable=false");
        Expect("w:80", "a:80");
    }

    [Fact]
    public void A_container_that_an_earlier_release_registered_is_still_managed()
    {
        using var cluster = Cluster.Start(1, 4, ConsulClient.Settings);
        var (node, agent) = (cluster.Nodes[0], new ConsulClient(cluster.Nodes[0].Netns));
        node.Cli("network", "create", "app");
        node.Cli("service", "create", "--network", "app", "--port", "80", "--health", "ttl:10m", "web");
        cluster.Attach("web1", node, "app", "web", "--label", "consul.id=a", "--label", "consul.check=alive", "--label", "consul.tags=v1");
        cluster.Attach("web2", node, "app", "web", "--label", "consul.id=b", "--label", "consul.check=alive");

        Assert.Single(agent.Get("agent/checks").AsObject());
        agent.Put("service/deregister/b");
        agent.Put("check/pass/alive");
        agent.Until("web?passing", "a:80");
        agent.Put("check/register", "{'ID':'alive','ServiceID':'a','TTL':'5m'}");
        Assert.Equal(("a:80", ""), (agent.Instances("web?tag=v1"), agent.Instances("web?passing")));
    }

    [Fact]
    public void Imported_instances_keep_their_tags_and_all_their_checks()
    {
        using var cluster = Cluster.Start(1, 4, ConsulClient.Settings);
        var (node, agent, file) = (cluster.Nodes[0], new ConsulClient(cluster.Nodes[0].Netns), $"{cluster.Directory}/db");
        BackgroundProcess Serve(string port) =>
            BackgroundProcess.In(cluster.Outside, Tree.Library("echo_server.py"), port, port, "0.0.0.0");
        using BackgroundProcess primary = Serve("5431"), replica = Serve("5432"), role = Serve("8008");
        foreach (var (tag, port, second) in new[] { ("primary", 5431, 8008), ("replica", 5432, 5432) })
        {
            File.WriteAllText($"{file}.hcl", $$"""
                service { name = "db" id = "{{tag}}" port = {{port}} tags = ["{{tag}}"]
                          check { tcp = "localhost:{{port}}" interval = "1s" } }
                check { name = "role" service_id = "{{tag}}" http = "http://localhost:{{second}}/" interval = "1s" }
                """);
            File.WriteAllText($"{file}.yaml", node.Cli("import", "consul", "--address", "192.0.2.254", $"{file}.hcl").Output);
            node.Cli("apply", "-f", $"{file}.yaml");
        }

        agent.Until("db?passing", "primary:5431 replica:5432");
        Assert.Equal("1 1 5431 c00002fe.addr.dc1.consul.", agent.Dig("primary.db.service.consul", "SRV"));
        Assert.Equal(4, agent.Get("health/checks/db").AsArray().Count);
        var client = cluster.Attach("client", node, "from-consul");
        var answers = client.Ask("http://db-primary:5431/", 6);
        Assert.Equal(6, answers.Count(answer => answer.StartsWith("5431", StringComparison.Ordinal)));
        role.Kill();
        agent.Until("db?passing", "replica:5432");
        Wait.Until("the VIP refuses", () => client.Exec("curl", "-sm", "3", "http://db-primary:5431/").Code == 7);
    }
}
