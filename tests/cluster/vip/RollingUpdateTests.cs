using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>A service is replaced container by container, as an operator does it, while clients outside the cluster ask all the
/// time.</summary>
public sealed class RollingUpdateTests
{
    private const int Backends = 10, Port = 18090;

    [Fact]
    public void Clients_outside_notice_nothing()
    {
        using var cluster = Cluster.Start(2);
        var manager = cluster.Nodes[0];
        manager.Cli("network", "create", "--subnet", "10.63.0.0/24", "app");
        manager.Cli("service", "create", "--network", "app", "--port", $"{Cluster.Number(Port)}:80", "--drain", "1", "--health", "tcp",
            "--health-interval", "200ms", "web");
        var old = Enumerable.Range(0, Backends).Select(
            i => cluster.AddBackend($"old{Cluster.Number(i)}", cluster.Nodes[i % 2], "app", "web")).ToList();
        var urls = cluster.Nodes.Select(node => $"http://{node.Address}:{Cluster.Number(Port)}/").ToList();
        foreach (var url in urls)
            Wait.Until($"{url} answers", () => Commands.In(cluster.Outside, "curl", "-s", "-m", "2", url).Code == 0);
        var clients = urls.ConvertAll(
            url => new SteadyClient(BackgroundProcess.In(cluster.Outside, Tree.Library("steady_client.py"), url, "0.01").Says("running")));

        for (var i = 0; i < Backends; i++)
        {
            cluster.AddBackend($"new{Cluster.Number(i)}", cluster.Nodes[i % 2], "app", "web");
            manager.Cli("endpoint", "drain", $"old{Cluster.Number(i)}");
            old[i].Remove();
        }

        foreach (var fared in clients.Select(client => client.Finish()))
        {
            Assert.True(fared.Failed == 0, string.Join('\n', fared.Errors));
            Assert.True(fared.Ok > 100, $"only {Cluster.Number(fared.Ok)} requests");
            Assert.Contains(fared.Backends, backend => backend.Key.StartsWith("new", StringComparison.Ordinal));
        }
    }
}
