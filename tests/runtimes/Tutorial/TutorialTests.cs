using System.Text.Json.Nodes;
using OverlayNet.RuntimeTests.Manual;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Tutorial;

/// <summary>docs/start/tutorial.md with real sshd, dockerd, Compose, nginx and PostgreSQL, under load.</summary>
public abstract class TutorialScenarios(DockerCluster cluster, ITestOutputHelper output)
{
    [Fact]
    public void No_request_fails_while_the_shop_is_updated_rolled_back_and_scaled_and_a_host_reboots()
    {
        using var hosts = new TypedExample(cluster, "docs/start/tutorial.md", "shop");
        ShopImages.Import(cluster.Hosts);
        hosts.Type("Before you start");
        hosts.Type("Deploy");
        Assert.NotEqual(0, hosts.Run(1, "curl -sSk --resolve other.example.com:443:192.0.2.1 https://other.example.com/").Code);
        var database = hosts.Run(1, "docker inspect --format '{{.Id}} {{.State.StartedAt}}' shop-db-1").Succeeded().Text;

        // One for each replica, in turn. They outlast the drain timeout.
        using BackgroundProcess first = Download(hosts), second = Download(hosts);
        Assert.All(WithoutFailures(hosts, "Update without downtime", isPooled: true),
            result => Assert.Equal(2, result.Answers.Keys.Count(answer => answer.StartsWith("version 2 ", StringComparison.Ordinal))));
        Assert.All([first, second], download => download.Says("45 of 45"));

        var before = Containers(hosts);
        Assert.All(WithoutFailures(hosts, "A bad release", isPooled: true), result => Assert.Equal(2, result.Answers.Count));
        Assert.Equal(before, Containers(hosts));
        // Each client reaches all three copies, although one runs on its own host and has the service's name as a Docker alias.
        Assert.All(WithoutFailures(hosts, "Scale", isPooled: true), result => Assert.Equal(3, result.Answers.Count));
        Assert.Subset(Containers(hosts), before);
        Assert.All(WithoutFailures(hosts, "Maintain a host", isPooled: false), result => Assert.Equal(3, result.Answers.Count));

        Assert.Equal(database, hosts.Run(1, "docker inspect --format '{{.Id}} {{.State.StartedAt}}' shop-db-1").Text);
        Assert.All(cluster.Hosts.Skip(1), host => Assert.Empty(host.Run("volume", "ls", "--quiet").Lines));
        hosts.Type("Clean up");
        Assert.Empty(Containers(hosts));
        Assert.Empty(cluster.Manager.Cli("network", "ls", "--quiet").Lines);
        Assert.Empty(cluster.Hosts[0].Run("volume", "ls", "--quiet").Lines);
        Assert.Empty(hosts.Output.Finish());
    }

    private static HashSet<string> Containers(TypedExample hosts) =>
        [.. JsonNode.Parse(hosts.Run(1, "overlaynet compose ps --json").Output)!.AsArray().Select(one => $"{one!["id"]}")];

    private static BackgroundProcess Download(TypedExample hosts) => BackgroundProcess.InHost("/usr/bin/docker", "-H",
        $"unix://{hosts.Docker.Hosts[0].Socket}", "run", "--rm", "--network", ShopLoad.Network, "shop-base", "python3", "-uc", """
        import urllib.request
        download = urllib.request.urlopen('http://app:8000/download')
        print('begun')
        print(len(download.read()), 'of', download.headers['Content-Length'])
        """).Says("begun");

    private IReadOnlyList<LoadResult> WithoutFailures(TypedExample hosts, string heading, bool isPooled)
    {
        using var load = new ShopLoad(hosts, isPooled, 1, 2);
        hosts.Type(heading);
        // The load goes on for a while in the final state.
        hosts.Run(1,
            "curl -fsS --rate 10/s --cacert certs/shop.crt --resolve shop.example.com:443:192.0.2.1 'https://shop.example.com/[1-70]'")
            .Succeeded();
        var results = load.Finish();
        output.WriteLine($"{heading}: {string.Join(" | ", results)}");
        Assert.True(results.All(result => result.Errors.Count == 0), $"{heading}: {string.Join('\n', results)}");
        return results;
    }
}

public sealed class TutorialCluster() : DockerCluster(null, [], nodes: 3);

public sealed class TutorialTests(TutorialCluster cluster, ITestOutputHelper output)
    : TutorialScenarios(cluster, output), IClassFixture<TutorialCluster>;
