using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.TestHarness;

/// <summary>The install guide's dual-stack network and published service, with one backend on each node of an unusual cluster.</summary>
public sealed class HostJob : IDisposable
{
    private const string Zeros = "head -c 300000 /dev/zero";
    private readonly Cluster _cluster;
    private readonly BackgroundProcess _upstream;

    public HostJob(Cluster cluster, params string[] networkOptions)
    {
        _cluster = cluster;
        var manager = cluster.Nodes[0];
        Wait.Until("every node has reported its host", () => cluster.Nodes.All(
            node => manager.Cli("node", "inspect", node.Name).Output.Contains("\"vxlan\"", StringComparison.Ordinal)));
        manager.Cli(["network", "create", "--subnet", "10.10.0.0/24", "--subnet6", "fd00:10::/64", .. networkOptions, "app"]);
        manager.Cli("service", "create", "--network", "app", "--port", "8080:80", "--port", "8081:81", "web");
        Backends = [.. cluster.Nodes.Select(node => cluster.AddBackend($"web{node.Index}", node, "app", "web"))];
        foreach (var backend in Backends)
            backend.Start("socat", "-d", "-d", "-t", "40", $"TCP{(backend.Address6 is null ? 4 : 6)}-LISTEN:81,fork", "EXEC:cat")
                .Says("listening");
        _upstream = cluster.ServeUpstreamDns();
    }

    public IReadOnlyList<Container> Backends { get; }

    public static int MtuOf(Container container) => int.Parse(container.Exec("cat", "/sys/class/net/eth0/mtu").Text);

    public static void Form(Cluster cluster)
    {
        foreach (var node in cluster.Nodes)
            node.Start();
        Cluster.Script("form", cluster.Directory);
    }

    /// <summary>Replaces the setting node.address by other lines of that section.</summary>
    public static void SetAddress(ClusterNode node, params string[] lines)
    {
        var path = $"{node.Directory}/config.yaml";
        File.WriteAllLines(path, File.ReadAllLines(path).Where(line => !line.Contains("ddress: ", StringComparison.Ordinal))
            .SelectMany(line => line == "node:" ? lines.Select(added => $"  {added}").Prepend(line) : [line]));
    }

    /// <summary>Names, the service VIP, containers, egress, host clients and published ports, with full-sized packets both ways.</summary>
    public void AssertIPv4Works(Func<ClusterNode, string>? publicAddress = null)
    {
        foreach (var client in Backends)
        {
            AssertEchoes(client.Netns, "TCP4:web:81");
            foreach (var other in Backends)
            {
                AssertEchoes(client.Netns, $"TCP4:{other.Name}:81");
                AssertEchoes(client.Node.Netns, $"TCP4:{other.Address}:81");
            }
            client.Exec("ping", "-c", "1", "-W", "5", Cluster.OutsideAddress).Succeeded();
            AssertEchoes(client.Node.Netns, $"TCP4:{Sh(client.Node.Netns, "dig +short @169.254.53.53 web.app.overlay.internal")}:81");
            AssertEchoes(_cluster.Outside, $"TCP4:{publicAddress?.Invoke(client.Node) ?? client.Node.Address}:8081");
        }
    }

    public void AssertIPv6WorksBetweenContainers()
    {
        var capable = Backends.Where(backend => backend.Address6 is not null).ToList();
        Assert.NotEmpty(capable);
        foreach (var client in capable)
        {
            AssertEchoes(client.Netns, "TCP6:web:81");
            foreach (var other in capable)
                client.Exec("ping", "-6", "-c", "1", "-W", "5", "-s", "4000", other.Name).Succeeded();
        }
    }

    public void AssertHealthy()
    {
        foreach (var node in _cluster.Nodes)
        {
            Wait.Until($"{node.Name} is healthy", () => node.TryCli("status") is { Code: 0 } status && !status.Output.Contains("degraded"),
                seen: () => node.TryCli("status").ToString());
            node.TryCli("doctor").Succeeded();
        }
    }

    public void Dispose() => _upstream.Dispose();

    // Several connections, so that a load balancer uses every backend.
    public static void AssertEchoes(string netns, string target)
    {
        var result = Commands.AsRootIn(netns, "sh", "-c",
            $"for i in 1 2 3 4; do {Zeros} | timeout 40 socat -t 40 - {target} || echo socat ended with $? >&2; done | wc -c");
        Assert.True(result.Text == "1200000", result.ToString());
    }
}
