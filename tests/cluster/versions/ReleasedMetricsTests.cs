using System.Text.RegularExpressions;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Compatibility;
using OverlayNet.TestHarness.Tunnels;

namespace OverlayNet.ClusterTests.Versions;

/// <summary>Dashboards and alerts written for an earlier release find its metrics, with the same types and labels.</summary>
public sealed partial class ReleasedMetricsTests
{
    /// <summary>Names a file that the present list is written to: the next release's <c>metrics.txt</c>.</summary>
    private const string WriteTo = "OVERLAYNET_METRICS_TO";

    [Fact]
    public void Every_released_metric_keeps_its_type_and_labels()
    {
        using var cluster = Cluster.Start(2, 4, EncryptedCluster.Userspace);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        EncryptedCluster.UntilKeys(manager);
        // Labels show only in samples, so every feature that has metrics is used once.
        manager.Cli("network", "create", "--encrypted", "app");
        manager.Cli("service", "create", "--network", "app", "--port", "80", "--health", "tcp", "--health-interval", "500ms", "web");
        manager.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "front");
        cluster.AddBackend("server", worker, "app", "web");
        var client = cluster.Attach("client", manager, "app");
        Wait.Until("the service answers", () => client.Exec("curl", "-s", "-m", "2", "http://web/").Code == 0);
        client.Exec("dig", "+tries=1", "+time=1", "example.com");

        var today = new PromiseList();
        List<string> Broken() => [.. Releases.All.SelectMany(release => Releases.List(release, "metrics.txt").BrokenBy(today)).Distinct()];
        Wait.Until("every released metric has been seen", () =>
        {
            foreach (var node in cluster.Nodes)
                Add(today, Scrape(node));
            return Broken().Count == 0;
        }, seen: () => string.Join('\n', Broken()));
        if (Environment.GetEnvironmentVariable(WriteTo) is { Length: > 0 } file)
            File.WriteAllLines(file, today.Lines());
    }

    [Theory]
    [InlineData("gauge", "node", "metric overlaynet_tunnel_sent_bytes_total: 'counter' is gone; it has gauge label=node")]
    [InlineData("counter", "peer", "metric overlaynet_tunnel_sent_bytes_total: 'label=node' is gone; it has counter label=peer")]
    public void Another_type_or_label_is_noticed(string type, string label, string difference)
    {
        var today = new PromiseList();

        Add(today, [$"# TYPE overlaynet_tunnel_sent_bytes_total {type}", $"overlaynet_tunnel_sent_bytes_total{{{label}=\"node2\"}} 7"]);

        Assert.Contains(difference, Releases.List(Releases.OfA08996e, "metrics.txt").BrokenBy(today));
    }

    private static IReadOnlyList<string> Scrape(ClusterNode node) =>
        Commands.Run("curl", "-sSf", "-m", "10", "--unix-socket", node.Socket, "http://localhost/metrics").Succeeded().Lines;

    /// <param name="page">In Prometheus' text format, where the samples of a metric follow its TYPE line.</param>
    private static void Add(PromiseList list, IEnumerable<string> page)
    {
        var metric = "";
        foreach (var line in page)
        {
            if (line.Split(' ') is ["#", "TYPE", var name, var type])
                list.Add(metric = $"metric {name}", type);
            else if (line[0] != '#')
                list.Add(metric, Label().Matches(line).Select(label => $"label={label.Groups[1].Value}"));
        }
    }

    [GeneratedRegex("""(\w+)="(?:[^"\\]|\\.)*" """, RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex Label();
}
