using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;
using OverlayNet.TestHarness.Tunnels;

namespace OverlayNet.ClusterTests.Readable;

public sealed class HealthSummaryTests
{
    private const string Listen = "metrics.listen: 0.0.0.0:7376";

    [Fact]
    public void A_floating_VIP_whose_holder_cannot_reach_an_external_backend_is_degraded()
    {
        using var cluster = Cluster.Start(4);
        var manager = cluster.Nodes[0];
        using var server = BackgroundProcess.In(cluster.Outside, Tree.Library("echo_server.py"), "db", "80", Cluster.OutsideAddress);
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "--backend", $"{Cluster.OutsideAddress}:80,check=tcp,interval=1s", "db");
        manager.Cli("vip create --address 192.0.2.100/24 --interface eth0 --vrid 9 --priority node4=200 --service db -p 80 v".Split(' '));
        cluster.Nodes.UntilHealth("vip v", "ok", "node4");

        Commands.In(cluster.Nodes[3].Netns, "ip", "route", "add", "blackhole", Cluster.OutsideAddress).Succeeded();

        cluster.Nodes.UntilHealth("vip v", "degraded", "cannot reach backends of db");
    }

    [Fact]
    public void A_holder_without_containers_that_is_cut_off_from_its_backends_or_its_network_is_reported()
    {
        using var cluster = Cluster.Start(2);
        var (holder, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        holder.Cli("network", "create", "app");
        holder.Cli("service", "create", "--network", "app", "--port", "80", "web");
        cluster.AddBackend("web1", worker, "app", "web");
        holder.Cli("vip create --address 192.0.2.100/24 --interface eth0 --vrid 9 --priority node1=200 --priority node2=100".Split(' ')
            .Concat(["--service", "web", "--port", "80", "front"]));
        cluster.Nodes.UntilHealth("vip front", "ok", "node1");
        Assert.DoesNotContain("vxlan", holder.TryCli("doctor", "--only", "paths").Succeeded().Output, StringComparison.Ordinal);
        void Drop(string match) =>
            Commands.In(worker.Netns, "sh", "-c", $"iptables-nft -t raw -F; iptables-nft -t raw -A PREROUTING {match}")
            .Succeeded();

        Drop("-p udp --dport 4789 -j DROP");
        Assert.Matches(@"(?s)error: vxlan.path app to node2.*4789.*\[node2\]", holder.TryCli("doctor", "--only", "paths").Output);
        Wait.Until("the path is reported", () => holder.TryCli("status").Output.Contains("the overlay does not"), TimeSpan.FromMinutes(1));
        cluster.Nodes.UntilHealth("vip front", "degraded", "held by node2, but node1 cannot take over");
        Drop("-j ACCEPT");
        cluster.Nodes.UntilHealth("vip front", "ok", "node1");
        Drop("-p 112 -j DROP");
        cluster.Nodes.UntilHealth("vip front", "degraded", "no longer hear it");
        Drop("-j ACCEPT");
        cluster.Nodes.UntilHealth("vip front", "ok");
    }

    [Fact]
    public void A_blocked_overlay_degrades_a_service_and_a_backends_own_allowlist_does_not()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        var (backend, client) = (cluster.AddBackend("web1", worker, "app", "web"), cluster.Attach("client", manager, "app"));
        Commands.In(backend.Netns, "iptables-nft", $"-A INPUT -p tcp ! -s {client.Address} -j DROP".Split(' ')).Succeeded();

        Commands.In(worker.Netns, "iptables-nft", "-t raw -A PREROUTING -p udp --dport 4789 -j DROP".Split(' ')).Succeeded();
        Wait.Until("the path is reported", () => manager.TryCli("status").Output.Contains("the overlay does not"), TimeSpan.FromMinutes(1));
        cluster.Nodes.UntilHealth("service web", "degraded", "from node1 to its backends on node2");
        Wait.Until("it is a finding", () => manager.TryCli("doctor", "--quick").Output.Contains("service.path"));
        Commands.In(worker.Netns, "iptables-nft", "-t", "raw", "-F").Succeeded();
        Assert.DoesNotContain(".path", manager.TryCli("doctor").Output, StringComparison.Ordinal);
        cluster.Nodes.UntilHealth("service web", "ok");

        worker.Kill();
        cluster.Nodes.Take(1).UntilHealth("service web", "down");
        worker.Start();
        cluster.Nodes.UntilHealth("service web", "ok");
    }

    [Fact]
    public void An_external_backend_is_judged_by_the_nodes_of_its_clients()
    {
        using var cluster = Cluster.Start(3);
        var manager = cluster.Nodes[0];
        using var server = BackgroundProcess.In(cluster.Outside, Tree.Library("echo_server.py"), "db", "5432", Cluster.OutsideAddress);
        Commands.In(cluster.Outside, "iptables-nft", "-A INPUT -p tcp --dport 5432 ! -s 192.0.2.1 -j DROP".Split(' ')).Succeeded();
        manager.Cli("network", "create", "app");
        cluster.Attach("admitted", manager, "app");
        manager.Cli("service", "create", "--network", "app", "--backend", $"{Cluster.OutsideAddress}:5432,check=tcp,interval=1s", "db");
        cluster.Nodes.UntilHealth("service db", "ok");

        var excluded = cluster.Attach("excluded", cluster.Nodes[1], "app");
        cluster.Nodes.UntilHealth("service db", "degraded", "fails its check from node2");
        excluded.Remove();
        cluster.Nodes.UntilHealth("service db", "ok");
    }

    [Fact]
    public void A_DNS_server_without_internet_is_a_warning_until_it_stops()
    {
        using var cluster = Cluster.Start(1);
        Commands.In(cluster.Outside, "nft", "table inet site { chain in { type filter hook input priority 0; th dport 5399 drop; }; }")
            .Succeeded();
        cluster.Nodes.UntilHealth("node node1", "degraded");
        using var upstream = BackgroundProcess.In(cluster.Outside, "dnsmasq", "--log-facility=-", "--pid-file", "--no-resolv",
            "--conf-file=/dev/null", "--server=127.0.0.1#5399", "--keep-in-foreground").Says("started");

        cluster.Nodes.UntilHealth("node node1", "ok");
        Assert.Matches("warning: dns.upstream .*is running, but", cluster.Nodes[0].TryCli("doctor").Succeeded().Output);
        upstream.End("TERM");
        cluster.Nodes.UntilHealth("node node1", "degraded");
    }

    [Fact]
    public void A_dead_service_is_down_everywhere_and_only_a_nodes_own_faults_fail_its_checks()
    {
        using var cluster = Cluster.Start(2, 4, Listen);
        using var upstream = cluster.ServeUpstreamDns();
        var (nodes, manager, worker) = (cluster.Nodes, cluster.Nodes[0], cluster.Nodes[1]);
        string Get(string path) => Commands.In(cluster.Outside, "curl", "-s", "-w", "%{http_code}", $"{worker.Address}:7376/{path}").Text;
        string Checks() => $"{worker.TryCli("status").Code} {Get("readyz")[^3..]} {Get("healthz")[^3..]}";
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        nodes.UntilHealth("service web", "idle");
        var backend = cluster.AddBackend("web1", worker, "app", "web");
        nodes.UntilHealth("service web", "ok");

        backend.Remove();

        var since = nodes.UntilHealth("service web", "down", "lost its last backend");
        Assert.Matches("service +app/web +down .* it lost its last backend", worker.Cli("status").Output);
        foreach (var events in new[] { manager.Cli("events"), worker.Cli("events", "--cluster") })
            Assert.Contains(" service health web: ok to down: it lost its last backend",
                Assert.Single(events.Lines, line => line.Contains(" service health ", StringComparison.Ordinal)), StringComparison.Ordinal);
        Assert.Contains("error: service.down web", worker.TryCli("doctor").Output, StringComparison.Ordinal);
        Assert.Contains("""service_health{network="app",service="web",state="down"} 1""", Get("metrics"), StringComparison.Ordinal);
        Wait.Until("the worker passes its checks", () => Checks() == "0 200 200", seen: () => worker.Cli("status").Output);
        Commands.In(cluster.Outside, "curl", "-sf", "--head", $"{worker.Address}:7376/healthz").Succeeded();

        manager.Kill();

        Wait.Until("the worker is alive, but not ready", () => Checks() == "1 503 200", seen: Checks);
        Assert.Matches("(?s)STALE.*app/web +down.*FAILED", worker.Cli("status").Output);
        Assert.Contains("\noverlaynet_health_stale 1", Get("metrics"), StringComparison.Ordinal);
        Assert.Equal((0, 1, 1), (worker.Probe("healthz").Code, worker.Probe("readyz").Code, manager.Probe("healthz").Code));

        manager.Start();
        manager.Cli("service", "create", "--network", "app", "later");

        nodes.UntilHealth("service later", "idle");
        Assert.Equal(since, nodes.UntilHealth("service web", "down"));
    }

    [Fact]
    public void A_node_is_degraded_while_its_status_has_a_failed_part()
    {
        using var cluster = Cluster.Start(2);
        cluster.Nodes.UntilHealth("node node2", "degraded", "dns");

        using var upstream = cluster.ServeUpstreamDns();
        cluster.Nodes.UntilHealth("node node2", "ok");
    }

    [Fact]
    public void The_summary_is_stale_while_the_manager_cannot_write()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Stop();
        // A full disk would not do, because the database keeps a reserve. With this signal ignored, a file size limit fails every write.
        Commands.Run("env", "--ignore-signal=XFSZ", "bash", Tree.ClusterScript, "start", cluster.Directory, "1").Succeeded();
        cluster.Nodes.UntilHealth("node node2", "degraded", "dns");

        Commands.Run("prlimit", $"--pid={manager.Pid}", "--fsize=1:unlimited").Succeeded();
        using var upstream = cluster.ServeUpstreamDns();
        Wait.Until("it is stale", () => (string?)worker.Summary()["staleReason"] == "the managers cannot update it",
            TimeSpan.FromMinutes(1), () => worker.Cli("status").Output);

        Commands.Run("prlimit", $"--pid={manager.Pid}", "--fsize=unlimited").Succeeded();
        Wait.Until("it is current again", () => !(bool)worker.Summary()["stale"]!);
    }

    [Fact]
    public void A_router_with_the_same_VRID_and_other_addresses_is_no_holder()
    {
        using var cluster = Cluster.Start(1);
        CreateVip(cluster, "vrrp");
        cluster.Nodes.UntilHealth("vip front", "ok", "node1");
        var file = $"{cluster.Directory}/keepalived";
        foreach (var (address, state, reason) in new[] { ("192.0.2.222", "down", "no node"), ("192.0.2.100", "ok", "a VRRP router") })
        {
            File.WriteAllLines(file,
                ["vrrp_instance other {", "version 3", "interface eth0", "virtual_router_id 51", "priority 255", "state MASTER",
                    "virtual_ipaddress {", address, "}", "}"]);
            using var router = BackgroundProcess.In(cluster.Outside, "keepalived", "-nlP", "-f", file,
                "-p", $"{file}.{state}.pid", "-r", $"{file}.{state}.vrrp");
            cluster.Nodes.UntilHealth("vip front", state, reason);
        }
    }

    [Fact]
    public void What_only_a_silent_node_can_know_is_unknown_and_a_dead_service_degrades_its_floating_VIP()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "--port", "80", "--health", "exec:true", "web");
        manager.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "--mode", "vrrp",
            "--priority", "node2=100", "--service", "web", "--port", "80", "front");
        cluster.Attach("client", manager, "app");
        manager.Cli("network", "create", "alone");
        foreach (var (network, service) in new[] { ("app", "probed"), ("alone", "unprobed") })
        {
            manager.Cli("service", "create", "--network", network, "--port", "80", "--health", "tcp", service);
            cluster.AddBackend($"{service}1", worker, network, service);
            cluster.Nodes.UntilHealth($"service {service}", "ok");
        }
        cluster.Attach("crashed", worker, "app", "web").Remove();
        cluster.Nodes.UntilHealth("vip front", "degraded", "down: web");
        cluster.AddBackend("web1", worker, "app", "web");
        cluster.Nodes.UntilHealth("vip front", "ok");

        Commands.In(worker.Netns, "iptables-nft", "-A", "OUTPUT", "-p", "tcp", "--dport", "7373", "-j", "DROP").Succeeded();

        cluster.Nodes.Take(1).UntilHealth("vip front", "unknown", "may still hold it");
        cluster.Nodes.Take(1).UntilHealth("service web", "unknown", "no heartbeats");
        cluster.Nodes.Take(1).UntilHealth("service unprobed", "unknown", "no heartbeats");
        cluster.Nodes.Take(1).UntilHealth("service probed", "ok");
        Commands.In(cluster.Outside, "curl", "-sm5", "http://192.0.2.100/").Succeeded();
    }

    [Fact]
    public void A_restore_and_the_loss_of_the_computing_manager_keep_states_and_start_times()
    {
        using var managers = new ManagersCluster(workers: 0, managers: false);
        var (nodes, first, backup) = (managers.Nodes, managers.Nodes[0], $"{managers.Cluster.Directory}/backup");
        first.Cli("service", "create", "--network", "app", "--port", "80", "drained");
        first.Cli("backup", "--output", backup);
        managers.Cluster.Attach("old", first, "app", "drained");
        first.Cli("endpoint", "drain", "--detach", "old");
        first.Cli("endpoint", "rm", "old");
        managers.Cluster.Attach("web1", first, "app", "web").Remove();
        var since = nodes.Take(1).UntilHealth("service web", "down");

        first.Cli("restore", "--force", backup);
        foreach (var node in nodes.Skip(1))
            managers.Join(node, "manager");
        ManagersCluster.UntilVoters(first, 3);
        var byDuty = nodes.OrderBy(node => node.Id, StringComparer.Ordinal).ToList();
        ManagersCluster.KillManager(byDuty[0]);

        byDuty[1..].UntilHealth($"manager {byDuty[0].Name}", "down");
        byDuty[1..].UntilHealth($"node {byDuty[0].Name}", "unknown", "no heartbeats");
        byDuty[1..].UntilHealth("service drained", "idle");
        Assert.Equal(since, byDuty[1..].UntilHealth("service web", "down"));
        ManagersCluster.KillManager(byDuty[1]);
        Wait.Until("the last manager marks the summary stale", () => (bool)byDuty[2].Summary()["stale"]!);
    }

    [Theory]
    [InlineData("fenced")]
    [InlineData("vrrp")]
    public void A_floating_VIP_is_down_exactly_while_no_node_holds_it(string mode)
    {
        using var cluster = Cluster.Start(2);
        using var upstream = cluster.ServeUpstreamDns();
        var (nodes, track) = (cluster.Nodes, CreateVip(cluster, mode));
        bool Answers() => Commands.In(cluster.Outside, "ping", "-c", "1", "-W", "2", "192.0.2.100").Code == 0;
        nodes.UntilHealth("vip front", "ok");
        Wait.Until("it answers", Answers);

        File.WriteAllText(track, "1");

        var since = nodes.UntilHealth("vip front", "down", "none is eligible");
        Assert.False(Answers());
        foreach (var node in nodes)
        {
            node.Kill();
            node.Start();
        }
        nodes[0].Cli("node", "drain", "node2");
        nodes.UntilHealth("node node2", "idle");
        Assert.Equal(since, nodes.UntilHealth("vip front", "down"));

        nodes[0].Cli("node", "activate", "node2");
        nodes[1].PowerOff();
        File.WriteAllText(track, "0");

        nodes.Take(1).UntilHealth("vip front", "degraded", "node2 cannot take over");
        Wait.Until("it answers", Answers);
    }

    [Fact]
    public void A_floating_VIP_is_degraded_if_its_service_has_only_the_other_family()
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        node.Cli("network", "create", "app");
        node.Cli("service", "create", "--network", "app", "--port", "80", "web");
        cluster.Attach("web1", node, "app", "web");
        node.Cli("vip", "create", "--address", "2001:db8:2::100/64", "--vrid", "51", "--interface", "eth0", "--service", "web",
            "--port", "80", "front");

        cluster.Nodes.UntilHealth("vip front", "degraded", "other address family: web");
    }

    [Fact]
    public void An_import_and_an_empty_service_with_failover_follow_the_peers_failed_rollout()
    {
        using var sites = new Sites(1, 1);
        var (here, there) = (sites[1], sites[2]);
        there.Manager.Cli("network", "create", "four");
        there.Manager.Cli("service", "create", "--network", "four", "--port", "80", "--health", "tcp", "--export", "dc1", "api");
        var backend = sites.Cluster.Attach("api1", there.Manager, "four", "api");
        here.Manager.Cli("network", "create", "--subnet", "10.44.0.0/24", "--subnet6", "fd00:44::/64", "four");
        here.Manager.Cli("service", "create", "--network", "four", "--port", "80", "--failover", "dc2", "api");
        Wait.Until("the export is known", () => here.Manager.TryCli("service", "import", "dc2:four/api").Code == 0);
        void Until(string state) => Array.ForEach(["service api", "service api-dc2"], name => here.Nodes.UntilHealth(name, state));
        Until("unknown");

        backend.Serve(80);
        Until("ok");
        var client = sites.Cluster.Attach("dual", here.Manager, "four");
        Assert.Equal("", client.Exec("dig", "+short", "api-dc2", "AAAA").Text);

        backend.Remove();
        Until("down");
    }

    [Fact]
    public void Imports_follow_their_export_and_Prometheus_alerts_on_a_dead_service_VIP_and_peer()
    {
        using var sites = new Sites(1, 1);
        var (here, there) = (sites[1], sites[2]);
        var import = $"service {here.Manager.CliJson("service", "ls").AsArray().Single(one => one!["peering"] is not null)!["name"]}";
        here.Nodes.UntilHealth(import, "ok");
        there.Manager.Cli("endpoint", "drain", "--detach", there.Server.Name);
        there.Server.Remove();
        here.Nodes.UntilHealth(import, "idle");
        sites.Cluster.AddBackend("next", there.Manager, "app", "web").Remove();
        var since = here.Nodes.UntilHealth(import, "down", "no reachable backend");
        here.Manager.Stop();
        here.Manager.Configure(Listen);
        here.Manager.Start();
        there.Manager.Cli("service", "update", "--export", "", "web");
        Assert.Equal(since, here.Nodes.UntilHealth(import, "down", "no longer exported"));

        here.Manager.Cli("service", "create", "--network", "app", "new");
        var track = CreateVip(sites.Cluster, "fenced");
        here.Nodes.UntilHealth("vip front", "ok");
        here.Nodes.UntilHealth("peer dc2", "ok");
        using var prometheus = new Prometheus(here.Client, $$"""
            global: {scrape_interval: 3s, evaluation_interval: 3s}
            rule_files: ['{{Tree.Root}}/tools/monitoring/overlaynet.rules.yaml']
            scrape_configs: [{job_name: overlaynet, static_configs: [{targets: ['{{here.Manager.Address}}:7376']}]}]
            """);

        here.Server.Remove();
        File.WriteAllText(track, "1");
        there.Manager.PowerOff();

        foreach (var alert in new[] { "ServiceDown',service='web", "VipUnheld',vip='front", "PeerUnreachable',peer='dc2" })
            Wait.Until($"{alert} fires", () => prometheus.Query($"ALERTS{{alertstate='firing',alertname='OverlayNet{alert}'}}").Count == 1,
                TimeSpan.FromMinutes(3), () => prometheus.Log + here.Manager.Summary());
        Assert.Empty(prometheus.Query("ALERTS{service='new'}"));
        Assert.Matches("peer dc2 +degraded", here.Manager.Cli("status").Output);
    }

    /// <returns>A file that makes all nodes ineligible when it contains 1.</returns>
    private static string CreateVip(Cluster cluster, string mode)
    {
        var track = $"{cluster.Directory}/track";
        File.WriteAllText(track, "0");
        cluster.Nodes[0].Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "--mode", mode,
            "--priority", "node1=150", "--priority", "100", "--track", $"file:{track}", "front");
        return track;
    }
}
