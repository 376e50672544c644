using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Health;

/// <summary>A backend that clients fare badly with is out before its checks alone would take it out, whatever path leads to it.</summary>
[Collection(HealthClusterTests.Name)]
public sealed class EjectionTests(HealthCluster health, ITestOutputHelper output)
{
    [Fact]
    public void Unanswered_connections_and_one_failed_check_eject_a_backend() => Eject("auto");

    [Fact]
    [Trait("Category", "Soak")]
    public void Unanswered_connections_through_nft_and_one_failed_check_eject_a_backend() => Eject("nft");

    private void Eject(string balancer)
    {
        // A hundred failures take longer than this test waits, so checks alone cannot remove the backend.
        using var service = health.Empty("http:/", "--balancer", balancer, "--health-interval", "1s", "--health-option", "failures=100",
            "--health-option", "eject=10", "--health-option", "hold=2s");
        for (var i = 0; i < 10; i++)
            service.Add($"{service.Name}-{Cluster.Number(i)}", health.Cluster.Nodes[i % 3]);
        foreach (var backend in service.Backends)
            service.AwaitState(backend.Name, "healthy");
        var bad = service.Backends[4];
        using var clients = health.Clients[2].Start(Tree.Library("paced_client.py"), service.Name, "80", "60").Says("running");
        var since = CheckedService.BlackHole(bad);
        var took = service.AwaitOut(bad, since, TimeSpan.FromSeconds(30));
        Assert.Matches(@"ejected: \d+ of \d+ client connections", health.Manager.Cli("events", "--since", "1m").Output);
        // A SYN is retransmitted after 1 s; then up to two scans of the clients, 3 s apart, and one check with its timeout.
        Latency.Report(output, $"outlier ejected, balancer {balancer}", took, 9);
    }
}
