using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Federation;

/// <summary>An import leads to its export as that is now, and to nothing else.</summary>
public sealed class ImportTests
{
    [Fact]
    public void An_import_follows_the_ports_affinity_and_health_of_its_export()
    {
        using var sites = new Sites(1, 2);
        var (home, other) = (sites[1], sites[2]);
        var second = sites.Cluster.AddBackend("second", other.Manager, "app", "web");
        Array.ForEach([other.Server, second], server => server.Serve(8080));
        int Answering() => home.Client.Ask("http://web-dc2:8080/", 20).Select(answer => answer.Split(' ')[0]).Distinct().Count();
        string Srv() => home.Client.Exec("dig", "+short", "SRV", "_admin._tcp.web-dc2").Text;

        other.Manager.Cli("service", "update", "--port", "admin=8080", "web");
        UntilAnswered(home.Client, "web-dc2:8080");
        Wait.Until("both nodes answer", () => Answering() == 2);
        Assert.Equal("0 2048 8080 web-dc2.app.dc1.overlay.internal.", Srv());

        other.Manager.Cli("service", "update", "--affinity", "600", "web");
        Wait.Until("one backend answers", () => Answering() == 1);
        Assert.Equal(1, Answering());

        other.Manager.Cli("service", "update", "--health", "tcp:9", "--health-interval", "500ms", "web");
        Wait.Until("the import is down", () => home.Manager.TryCli("doctor").Output.Contains("web-dc2 is down", StringComparison.Ordinal));
        other.Manager.Cli("service", "export", "--to", "", "web");
        Wait.Until("it has no SRV record", () => Srv() == "");
    }

    [Theory]
    [InlineData("auto")]
    [InlineData("nft")]
    public void A_container_reaches_the_imports_of_all_its_networks_even_if_two_import_one_service(string balancer)
    {
        using var sites = new Sites(1, 1);
        var (home, other, client) = (sites[1].Manager, sites[2].Manager, sites[1].Client);
        other.Cli("service", "create", "--network", "app", "--port", "80", "--export", "dc1", "db");
        sites.Cluster.AddBackend("db1", other, "app", "db");
        home.Cli("service", "update", "--balancer", balancer, "web-dc2");
        home.Cli("network", "create", "--subnet", "10.11.0.0/24", "--subnet6", "fd00:11::/64", "back");
        client.Attach("back");
        foreach (var service in new[] { "web", "db" })
            home.Cli("service", "create", "--network", "back", "--balancer", balancer, "--import", $"dc2:app/{service}", $"{service}-back");

        foreach (var family in new[] { "-4", "-6" })
        {
            foreach (var (name, server) in new[] { ("web-dc2", "server-dc2"), ("web-back", "server-dc2"), ("db-back", "db1") })
                Wait.Until($"{name} answers {family}", () => sites[1].Ask(name, family) == server, seen: () => Routing(client));
        }

        var vip = client.Exec("dig", "+short", "web-back").Text;
        home.Cli("detach", "--network", "app", "--netns", client.Netns);
        Assert.Equal("server-dc2", sites[1].Ask(vip));
        Assert.DoesNotContain("to 248.0.0.0/5", Routing(client), StringComparison.Ordinal);

        static string Routing(Container container) => container.Exec("sh", "-c", "ip rule; ip route").Output;
    }

    [Fact]
    public void An_import_sends_no_IPv6_connection_to_a_node_whose_backends_listen_only_on_IPv4()
    {
        using var sites = new Sites(1, 2);
        var (home, other) = (sites[1], sites[2]);
        var four = sites.Cluster.Attach("four", other.Manager, "app", "web");
        four.Start(Tree.Library("echo_server.py"), "four", "80", four.Address!);

        Wait.Until("the import knows", () => home.Manager.Cli("service", "backends", "web-dc2").Output
            .Contains("does not listen on its IPv6 address", StringComparison.Ordinal), Limit);
        Converge(home.Manager, home.Nodes);

        Assert.All(Enumerable.Range(0, 12), _ => Assert.Equal(other.Server.Name, home.Ask("web-dc2", "-6")));
        Wait.Until("it answers over IPv4", () => home.Ask("web-dc2") == "four");
    }

    [Fact]
    public void An_external_backend_is_reached_through_a_network_without_containers()
    {
        using var sites = new Sites(1, 1);
        var (home, other) = (sites[1], sites[2].Manager);
        using var machine = BackgroundProcess.In(sites.Cluster.Outside, Tree.Library("echo_server.py"), "machine", "5432", "192.0.2.254");
        other.Cli("network", "create", "data");
        other.Cli("service", "create", "--network", "data", "--backend", "192.0.2.254:5432", "--export", "dc1", "sql");

        home.Manager.Cli("service", "import", "--network", "app", "dc2:data/sql");

        using var traffic = Traffic(home.Client, "sql-dc2:5432");
        other.Cli("detach", sites.Cluster.Attach("passing", other, "data").Name);
        Assert.Equal("machine", home.Ask("sql-dc2:5432"));
        AssertUninterrupted(traffic);
        other.Cli("service", "rm", "sql");
        other.Cli("network", "rm", "data");
    }

    [Theory]
    [InlineData("export")]
    [InlineData("restore")]
    [InlineData("peering")]
    public void A_node_that_missed_the_end_of_an_export_reaches_no_other_service(string end)
    {
        using var sites = new Sites(2, 1);
        var (home, other, backup) = (sites[1], sites[2].Manager, $"{sites.Cluster.Directory}/backup");
        other.Cli("backup", "--output", backup);
        Export("shop");
        var (late, vip) = (home.Server, home.Client.Exec("dig", "+short", "shop-dc2").Text);
        UntilAnswered(late, vip);
        late.Node.Stop();

        other.Cli(end switch
        {
            "export" => ["service", "export", "--to", "", "shop"],
            "restore" => ["restore", "--force", backup],
            _ => ["peer", "rm", "dc1"],
        });
        if (end == "peering")
        {
            home.Manager.Cli("peer", "rm", "dc2");
            var token = other.Cli("peer", "token", "create", "--name", "dc1", "--quiet").Text;
            home.Manager.Cli("peer", "add", "--name", "dc2", token, other.Address);
        }
        Converge(other, [other]);
        Array.ForEach(["billing", "payroll", "mail"], Export);

        Assert.Matches("^(shop1 .*)?$", late.Exec("curl", "-s", "-m", "2", $"http://{vip}/").Text);

        void Export(string name)
        {
            other.Cli("service", "create", "--network", "app", "--port", "80", "--export", "dc1", name);
            sites.Cluster.AddBackend($"{name}1", other, "app", name);
            Wait.Until($"{name} is offered", () => home.Manager.Cli("peer", "ls").Output.Contains($"app/{name}", StringComparison.Ordinal));
            home.Manager.Cli("service", "import", $"dc2:app/{name}");
            UntilAnswered(home.Client, $"{name}-dc2");
        }
    }

    [Fact]
    public void Files_with_mutual_failover_apply_at_the_first_attempt_and_the_failover_is_visible()
    {
        using var sites = new Sites(1, 1);
        var (home, other, node) = (sites[1], sites[2], sites[1].Manager);
        foreach (var (site, peer) in new[] { (home, other.Name), (other, home.Name) })
        {
            var file = $"{sites.Cluster.Directory}/{site.Name}.yaml";
            File.WriteAllText(file, $"services:\n  shop: {{network: app, ports: [80], export: {peer}, failover: {peer}}}\n");
            site.Manager.Cli("apply", "-f", file);
            sites.Cluster.AddBackend($"shop-{site.Name}", site.Manager, "app", "shop");
        }
        const string failover = "overlaynet_service_failover{network=\"app\",service=\"shop\",peer=\"dc2\"}";
        string Srv() => home.Client.Exec("dig", "+short", "SRV", "_http._tcp.shop").Text;

        foreach (var (verb, answers, action, target) in new[]
            { ("drain", "shop-dc2", "failover", "80 shop.app"), ("activate", "shop-dc1", "failback", "80 shop-dc1.shop.app") })
        {
            node.Cli(verb == "drain" ? ["endpoint", verb, "--detach", "shop-dc1"] : ["endpoint", verb, "shop-dc1"]);
            Wait.Until($"{answers} answers", () => home.Ask("shop") == answers);
            Wait.Until($"{action} is logged",
                () => node.Cli("events").Lines.LastOrDefault(line => line.Contains("new connections"))?.Contains(action) == true);
            Assert.Equal(verb == "drain" ? 1 : 0, Metric(node, failover));
            Assert.Contains(target, Srv(), StringComparison.Ordinal);
        }

        foreach (var (site, verb, action) in new[]
            { (home, "drain", "failover "), (other, "drain", "failover-failed"), (home, "activate", "failback") })
        {
            site.Manager.Cli("endpoint", verb, $"shop-{site.Name}");
            Wait.Until($"{action} is logged",
                () => node.Cli("events").Lines.Last(line => line.Contains("new connections")).Contains(action, StringComparison.Ordinal));
        }

        // Without the setting the failover ends, but there is no backend to fail back to.
        other.Manager.Cli("endpoint", "activate", "shop-dc2");
        node.Cli("endpoint", "drain", "shop-dc1");
        string LastEvent() => node.Cli("events").Lines.Last(line => line.Contains("new connections"));
        Wait.Until("the failover is logged", () => LastEvent().Contains("connections go to peer cluster dc2", StringComparison.Ordinal));
        node.Cli("service", "update", "--failover", "", "shop");
        Wait.Until("the failover has ended", () => home.Ask("shop") != "shop-dc2");
        Assert.DoesNotContain("failback", LastEvent(), StringComparison.Ordinal);

        Assert.Matches(@"dc2/node2 +192.0.2.2:7374 +\d+ s ago", node.Cli("tunnel", "ls").Output);
        const string up = "overlaynet_peer_up{peer=\"dc2\"}", lost = "overlaynet_peer_nodes{peer=\"dc2\",route=\"none\"}";
        Assert.Equal((1, 0), (Metric(node, up), Metric(node, lost)));
        Sites.Cut(home.Nodes, other.Nodes);
        Wait.Until("the metrics show the cut", () => (Metric(node, up), Metric(node, lost)) == (0, 1));
        Assert.Contains("unreachable", node.Cli("service", "backends", "web-dc2").Output, StringComparison.Ordinal);
        Assert.Equal("", home.Client.Exec("dig", "+short", "SRV", "_http._tcp.web-dc2").Text);
    }
}
