using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;
using Xunit.Abstractions;

namespace OverlayNet.RuntimeTests.Tutorial;

/// <summary>docs/start/tutorial.md with real dockerd, Compose, nginx and PostgreSQL, under load.</summary>
public abstract class TutorialScenarios(DockerCluster cluster, ITestOutputHelper output)
{
    [Fact]
    public void No_request_fails_while_the_shop_is_scaled_updated_and_a_host_reboots()
    {
        using var hosts = new TutorialHosts(cluster);
        hosts.Type("Before you start");
        hosts.Type("Deploy");
        Assert.NotEqual(0, hosts.Run(1, "curl -sSk --resolve other.example.com:443:192.0.2.1 https://other.example.com/").Code);

        // It has the service's labels, and does not listen.
        hosts.Run(1, "docker compose run --detach --name migration proxy sleep 1d").Succeeded();
        Wait.Until("the container is known", () => cluster.Manager.TryCli("endpoint", "inspect", "migration").Code == 0);
        Assert.Equal(2, cluster.Manager.Get("/v1/services/proxy/backends").AsArray().Count);
        hosts.Run(1, "docker rm --force migration").Succeeded();

        // Each client reaches all three copies, although one runs on its own host and has the service's name as a Docker alias.
        Assert.All(WithoutFailures(hosts, "Scale", 1, 2), result => Assert.Equal(3, result.Answers.Count));
        Assert.All(WithoutFailures(hosts, "Update without downtime", 1, 2),
            result => Assert.Equal(3, result.Answers.Keys.Count(answer => answer.StartsWith("version 2 ", StringComparison.Ordinal))));
        Assert.All(WithoutFailures(hosts, "Maintain a host", 1), result => Assert.Equal(3, result.Answers.Count));

        // Not a promise, but a figure for docs/develop/results/runtimes.md.
        using (var load = new ShopLoad(hosts, 1, 2))
        {
            const string stopAndStart = "docker stop shop-app-1 && docker start shop-app-1 && overlaynet service wait app --healthy 3";
            hosts.Run(2, $"for round in $(seq 10); do {stopAndStart} || exit; done").Succeeded();
            output.WriteLine($"10 bare stops: {string.Join(" | ", load.Finish())}");
        }

        hosts.Type("Clean up");
        Assert.Empty(cluster.Manager.Cli("network", "ls", "--quiet").Lines);
        Assert.Empty(hosts.Output.Finish());
    }

    private IReadOnlyList<LoadResult> WithoutFailures(TutorialHosts hosts, string heading, params int[] inside)
    {
        using var load = new ShopLoad(hosts, inside);
        hosts.Type(heading);
        // The load goes on for a while in the final state.
        hosts.Run(1, "curl -fsS --cacert certs/shop.crt --resolve shop.example.com:443:192.0.2.1 'https://shop.example.com/[1-60]'")
            .Succeeded();
        var results = load.Finish();
        output.WriteLine($"{heading}: {string.Join(" | ", results)}");
        Assert.True(results.All(result => result.Errors.Count == 0), $"{heading}: {string.Join('\n', results)}");
        return results;
    }
}

public sealed class TutorialTests(DockerCluster cluster, ITestOutputHelper output)
    : TutorialScenarios(cluster, output), IClassFixture<DockerCluster>;
