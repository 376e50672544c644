using OverlayNet.TestHarness;
using static OverlayNet.ClusterTests.Automation.ProvisioningTests;

namespace OverlayNet.ClusterTests.Automation;

/// <summary>SIGHUP and <c>config reload</c>. AnsibleTests covers <c>systemctl reload</c>.</summary>
public sealed class ReloadTests
{
    [Fact]
    public void A_reload_changes_DNS_servers_and_logging_and_names_what_needs_a_restart()
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        using var first = Upstream(cluster, 5301, "203.0.113.1");
        using var second = Upstream(cluster, 5302, "203.0.113.2");
        node.Cli("network", "create", "--subnet", "10.10.0.0/24", "app");
        var client = cluster.Attach("client", node, "app");
        string Resolve(string name) => client.Exec("dig", "+short", "@169.254.53.53", name).Text;

        node.Configure("agent.resync: 3000ms", "listen.port: 7373");
        Assert.Equal("no setting changed", Reload(node));
        Edit(node, "[198.51.100.1]", "[198.51.100.1:5301]");
        Assert.Equal("applied: dns.upstreams", Reload(node));
        Assert.Equal("203.0.113.1", Resolve("db.corp.example"));

        const string Domains = "dns.domains: [corp.example=198.51.100.1:5302]";
        node.Configure(Domains, "vxlan.port: 4790", "cluster.domain: other.internal");
        Assert.Equal("applied: dns.domains\nneeds a restart: vxlan.port\nno effect after init or join: cluster.domain", Reload(node));
        Assert.Equal(("203.0.113.2", "203.0.113.1"), (Resolve("db.corp.example"), Resolve("www.example")));
        Assert.StartsWith("needs a restart: vxlan.port", Reload(node), StringComparison.Ordinal);
        Assert.DoesNotContain("4790", node.Cli("firewall", "show").Output, StringComparison.Ordinal);

        Edit(node, Domains, "log.json: true");
        Edit(node, "level: information", "level: debug");
        Hangup(node.Pid);
        UntilLogged(node, "\"Message\":\"configuration reloaded; applied: dns.domains, log.level, log.json; needs a restart: vxlan.port");
        Assert.Equal("203.0.113.1", Resolve("db.corp.example"));
        Get(node, $"{node.Address}:7373/not-tls");
        UntilLogged(node, "\"LogLevel\":\"Debug\"");
    }

    [Fact]
    public void Listeners_move_and_an_invalid_file_or_address_changes_nothing()
    {
        using var cluster = Cluster.Start(1, 4, "consul.listen: 127.0.0.1:8500");
        var node = cluster.Nodes[0];
        var token = $"{cluster.Directory}/token";
        File.WriteAllText(token, "secret");
        node.Configure("metrics.listen: 127.0.0.1:7376", $"consul.tokenFile: {token}");
        Reload(node);
        Assert.Equal(("200", "403"), (Get(node, "127.0.0.1:7376/metrics"), Get(node, "127.0.0.1:8500/v1/catalog/nodes")));

        node.Configure("backup.keep: 3");
        var valid = File.ReadAllText(FileOf(node));
        foreach (var (wrong, reason) in new[]
        {
            ("192.0.2.99:7376", "cannot listen"), ("nowhere", "metrics.listen"), ("[unclosed", "config.yaml"),
            ("off\nlog.levle: info", "did you mean"), ("off\ndns.domains: [a..b=198.51.100.1]", "dns.domains"),
            ("off\ndns.resolvConf: /no/such/file", "does not exist"),
        })
        {
            Edit(node, "127.0.0.1:7376", wrong);
            Refused(reason, node.TryCli("config", "reload"));
            Assert.Equal("200", Get(node, "127.0.0.1:7376/metrics"));
            File.WriteAllText(FileOf(node), valid);
        }

        Edit(node, "127.0.0.1:7376", "'[::1]:7376'");
        Edit(node, ":8500", ":8501");
        Assert.Equal("applied: backup.keep, metrics.listen, consul.listen", Reload(node));
        Assert.Equal(("000", "200"), (Get(node, "127.0.0.1:7376/metrics"), Get(node, "[::1]:7376/metrics")));

        Edit(node, "consul.", "#consul.");
        Assert.Equal("needs a restart: consul.listen, consul.tokenFile", Reload(node));
        Assert.Equal("403", Get(node, "127.0.0.1:8501/v1/catalog/nodes"));
    }

    [Fact]
    public void Host_networks_and_the_backup_schedule_follow_a_reload()
    {
        using var cluster = Cluster.Start(2, 4, "host.networks: []", "backup.interval: 0");
        var node = cluster.Nodes[0];
        node.Cli("network", "create", "--subnet", "10.10.0.0/24", "app");
        node.Cli("service", "create", "--network", "app", "--vip", "10.10.0.200", "--port", "80", "web");
        cluster.AddBackend("web1", cluster.Nodes[1], "app", "web");
        bool Reaches() => Commands.In(node.Netns, "curl", "-sfm", "2", "http://10.10.0.200/").Code == 0;
        Assert.False(Reaches());

        Edit(node, "[]", "[app]");
        Edit(node, "interval: 0", "interval: 1s");
        Assert.Equal("applied: host.networks, backup.interval", Reload(node));

        Wait.Until("the host reaches the service VIP", Reaches);
        Wait.Until("backups are made", () => Commands.Run("ls", $"{node.State}/backups").Lines.Count > 1);
    }

    [Fact]
    public async Task SIGHUP_ends_neither_a_starting_daemon_nor_the_keeper_and_configures_a_node_before_init()
    {
        using var cluster = Cluster.Lay(1);
        var node = cluster.Nodes[0];
        var settings = await File.ReadAllTextAsync(FileOf(node));
        // A FIFO holds the daemon at the point where it reads its configuration.
        File.Delete(FileOf(node));
        Commands.Run("mkfifo", FileOf(node)).Succeeded();
        var starting = Task.Run(node.Start);
        await using (var fifo = new StreamWriter(FileOf(node)))
        {
            Hangup(node.Pid);
            File.Delete(FileOf(node));
            await File.WriteAllTextAsync(FileOf(node), settings + "vxlan.port: 4790\nnode.dc: fra\n");
            await fifo.WriteAsync(settings);
        }
        await starting;
        UntilLogged(node, "applied: node.dc, vxlan.port");
        node.Cli("init");
        Assert.Equal("fra", (string)node.Get("/v1/nodes")[0]!["dc"]!);

        string Keeper() => Commands.Run("pgrep", "-f", $"keeper {node.State}/keeper.sock").Text;
        var keeper = Keeper();
        Commands.Run("kill", "-HUP", keeper).Succeeded();
        node.Configure("no.such: setting");
        Hangup(node.Pid);
        UntilLogged(node, "keeps its old settings");
        Assert.Equal(node.Pid, (int)node.Status()["pid"]!);
        Assert.Equal(keeper, Keeper());
    }

    private static BackgroundProcess Upstream(Cluster cluster, int port, string answer) => BackgroundProcess.In(cluster.Outside, "dnsmasq",
        "--no-daemon", "--conf-file=/dev/null", "--no-resolv", $"--port={port}", "--local-ttl=300", $"--address=/example/{answer}")
        .Says("started");

    private static string FileOf(ClusterNode node) => $"{node.Directory}/config.yaml";

    private static void Edit(ClusterNode node, string text, string replacement) =>
        File.WriteAllText(FileOf(node), File.ReadAllText(FileOf(node)).Replace(text, replacement, StringComparison.Ordinal));

    private static string Reload(ClusterNode node) => node.Cli("config", "reload").Text;

    private static void Hangup(int pid) => Commands.Run("kill", "-HUP", Cluster.Number(pid)).Succeeded();

    private static void UntilLogged(ClusterNode node, string text) =>
        Wait.Until($"the log has '{text}'", () => node.Log.Contains(text, StringComparison.Ordinal), seen: () => node.Log);

    private static string Get(ClusterNode node, string url) =>
        Commands.In(node.Netns, "curl", "-sgm", "20", "-o", "/dev/null", "-w", "%{http_code}", $"http://{url}").Text;
}
