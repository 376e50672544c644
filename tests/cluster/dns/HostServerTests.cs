using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>A host with a DNS server of its own.</summary>
public sealed class HostServerTests
{
    [Fact]
    public void The_daemon_names_the_remedy_and_does_not_take_the_port_while_that_server_restarts()
    {
        using var cluster = Cluster.Lay(1);
        var node = cluster.Nodes[0];
        using (Dnsmasq())
        {
            node.Start();
            node.Cli("init");
            Wait.Until("status names the remedy", () => node.TryCli("status").Output.Contains("bind-interfaces", StringComparison.Ordinal));
        }

        // Each change makes the daemon try its listeners again.
        node.Cli("network", "create", "app");
        var client = cluster.Attach("client", node, "app");

        using (Dnsmasq())
            Assert.Equal(node.Address, client.Exec("dig", "+short", "node1").Text);

        // The manual's setup is all that it takes.
        using var limited = StartDnsmasq(cluster, node);
        Wait.Until("dnsmasq forwards to the daemon", () => Dig(node, "127.0.0.1", "client.app.overlay.internal") == client.Address);
        Assert.Equal(client.Address, Dig(node, node.Address, "client.app.overlay.internal"));
        Wait.Until("status is healthy", () => !node.TryCli("status").Output.Contains("bind-interfaces", StringComparison.Ordinal));

        BackgroundProcess Dnsmasq() => BackgroundProcess.In(node.Netns, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv",
            "--no-hosts").Says("started");
    }

    [Theory]
    [InlineData("dnsmasq", "127.0.0.1")]
    [InlineData("systemd-resolved", "127.0.0.53")]
    public void The_setup_of_the_manual_resolves_cluster_names_on_the_host(string program, string stub)
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        node.Cli("network", "create", "--subnet", "10.66.0.0/24", "app");
        node.Cli("service", "create", "--network", "app", "--vip", "10.66.0.200", "web");
        Wait.Until("the node has the name", () => Dig(node, "169.254.53.53", "web.app.overlay.internal") != "");

        using var server = program == "dnsmasq"
            ? StartDnsmasq(cluster, node)
            : BackgroundProcess.InHost("ip",
                ["netns", "exec", node.Netns, "unshare", .. SystemdResolved.Arguments(cluster.Directory, Setup("[Resolve]"))]);

        Wait.Until("the server has started", () => Commands.In(node.Netns, "ss", "-Hlnt", $"src {stub}:53").Text != "",
            seen: () => server.Output);
        Assert.Equal("10.66.0.200", Dig(node, stub, "web.app.overlay.internal"));
    }

    private static BackgroundProcess StartDnsmasq(Cluster cluster, ClusterNode node)
    {
        var file = Path.Combine(cluster.Directory, "dnsmasq.conf");
        File.WriteAllText(file, Setup("bind-dynamic"));
        return BackgroundProcess.In(node.Netns, "dnsmasq", "--no-daemon", $"--conf-file={file}", "--no-resolv", "--no-hosts",
            "--stop-dns-rebind").Says("started");
    }

    private static string Setup(string word) => File.ReadAllText(Path.Combine(Tree.Root, "docs/reference/dns.md")).Split("```ini\n").Skip(1)
        .Select(block => block.Split("```")[0]).Single(block => block.Contains(word, StringComparison.Ordinal));

    private static string Dig(ClusterNode node, string server, string name) =>
        Commands.In(node.Netns, "dig", "+short", "+time=2", "+tries=1", $"@{server}", name).Text;
}
