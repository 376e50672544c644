using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.MainJob;

/// <summary><c>-add</c> and <c>-rm</c> of update commands, against real daemons.</summary>
public sealed class ListEditTests
{
    private static readonly (string Command, string Flag, string Add, string Remove)[] Edits =
    [
        ("network update app", "--label", "team=shop", "team"),
        ("service update web", "--port", "127.0.0.1:8443:443", "8443"),
        ("service update web", "--alias", "shop", "shop"),
        ("service update web", "--allow-from", "198.51.100.7", "198.51.100.7"),
        ("service update web", "--health-option", "header=X-Probe: 1", "header"),
        ("service update web", "--label", "team=shop", "team"),
        ("floating-vip update front", "--address", "192.0.2.101/24", "192.0.2.101"),
        ("floating-vip update front", "--excluded-address", "192.0.2.102/24", "192.0.2.102/24"),
        ("floating-vip update front", "--priority", "node2=90", "node2"),
        ("floating-vip update front", "--node-interface", "node2=ens3", "node2"),
        ("floating-vip update front", "--port", "5432@db", "5432@db"),
        ("floating-vip update front", "--track", "script:/bin/true,interval=3s", "script:/bin/true"),
        ("floating-vip update front", "--notify", "holder=/bin/true", "holder"),
        ("floating-vip update front", "--notify-script", "/bin/true now", "/bin/true now"),
        ("floating-vip update front", "--route", "198.51.100.0/24,via=192.0.2.9", "198.51.100.0/24"),
        ("floating-vip update front", "--rule", "from:192.0.2.100/32,table=7", "from:192.0.2.100/32"),
        ("floating-vip update front", "--label", "team=shop", "team"),
    ];

    [Fact]
    public async Task Removing_an_added_entry_restores_the_object_and_concurrent_additions_all_count()
    {
        using var cluster = Cluster.Start(2);
        var node = cluster.Nodes[0];
        node.Cli("network", "create", "app");
        node.Cli("service", "create", "--network", "app", "--port", "5432", "db");
        node.Cli("service", "create", "--network", "app", "--port", "http=8080:80", "--alias", "www", "--allow-from", "10.0.0.0/8",
            "--health", "http:/", "--health-interval", "2s", "--health-option", "hold=3s", "web");
        node.Cli("floating-vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "--service", "web",
            "--port", "80", "--notify", "/bin/true", "--track", "interface:eth0", "front");
        cluster.Attach("client1", node, "app");
        var before = node.Cli("export").Output;

        foreach (var (command, flag, add, remove) in Edits)
        {
            node.Cli([.. command.Split(' '), $"{flag}-add", add]);
            Assert.NotEqual(before, node.Cli("export").Output);
            node.Cli([.. command.Split(' '), $"{flag}-rm", remove]);
            Assert.Equal(before, node.Cli("export").Output);
        }

        string[] labels = ["a", "b", "c", "d", "e", "f"];
        await Task.WhenAll(labels.Select(key => Task.Factory.StartNew(
            () => node.Cli("endpoint", "update", "--label-add", $"{key}=1", "client1"), TaskCreationOptions.LongRunning)));
        Assert.Equal("client1", node.Cli(["endpoint", "ls", "--format", "{{.Name}}", .. labels.Select(key => $"--filter=label={key}")]).Text);
        Assert.Contains("removed 'http=8080:80'", node.Cli("service", "update", "--port", "80", "web").Error, StringComparison.Ordinal);
        Assert.Contains("dropped its settings 'interval=2s', 'hold=3s'", node.Cli("service", "update", "--health", "tcp", "web").Error,
            StringComparison.Ordinal);
    }
}
