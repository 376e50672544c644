using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>A Docker container is judged by its labels from its first packet.</summary>
public sealed class DockerPolicyTests(DockerCluster cluster) : IClassFixture<DockerCluster>
{
    [Fact]
    public void New_containers_get_their_first_allowed_request_through_and_no_denied_one() => FirstRequests("few", rounds: 3);

    [Fact]
    [Trait("Category", "Soak")]
    public void Fifty_new_containers_get_their_first_allowed_request_through_and_no_denied_one() => FirstRequests("many", rounds: 50);

    [Fact]
    public void A_container_keeps_its_groups_when_it_restarts_without_a_manager_and_doctor_reports_its_own_port()
    {
        var (db, host) = (Database("away"), cluster.Hosts[1]);
        foreach (var name in new[] { "web", "other" })
            host.Run("run", "-d", "--name", name, "--network", "away", "--label", $"overlaynet.group={name}", "-p", "80", Images.Busybox,
                "sleep", "1d");
        Assert.Contains("does not cover the ingress and egress of web through its interface",
            host.Node.TryCli("doctor", "--json", "--only", "containers").Output, StringComparison.Ordinal);
        cluster.Manager.Kill();
        try
        {
            host.Run("restart", "-t", "0", "web");
            host.Run("restart", "-t", "0", "other");

            Assert.Equal((0, 1), (host.Exec("web", Connect(db)).Code, host.Exec("other", Connect(db)).Code));
        }
        finally
        {
            cluster.Manager.Start();
            Wait.Until("the manager accepts changes", () =>
                cluster.Manager.TryCli("network", "update", "--label-add", "back=1", "away").Code == 0);
        }
    }

    private static string[] Connect(string address) => ["nc", "-w", "10", address, "80", "-e", "true"];

    private void FirstRequests(string network, int rounds)
    {
        Database(network);
        string[][] allowed =
        [
            ["--label", "overlaynet.group=a,web"], ["--label", "overlaynet.service=web"],
            ["--label", "com.docker.compose.project=shop", "--label", "com.docker.compose.service=job"],
        ];
        Assert.All(Enumerable.Range(0, rounds), round =>
        {
            CommandResult Run(string[] labels) =>
                cluster.Hosts[round % 2].TryRun(["run", "--rm", "--network", network, .. labels, Images.Busybox,
                    .. Connect($"db-{network}")]);
            Run(allowed[round % allowed.Length]).Succeeded();
            Assert.Equal(1, Run(["--label", "overlaynet.group=other"]).Code);
        });
        // Known by its labels, although it has ended at once. No first DNS query was taken for egress.
        Assert.Equal(["other db 6 80"], TestHarness.Balancing.PolicyCluster.Flows(cluster.Manager, "denied"));
    }

    /// <returns>Its address.</returns>
    private string Database(string network)
    {
        cluster.CreateNetwork(network, "--ingress=enforce", "--egress=enforce", "--allow", "web db:80", "--allow", "shop.job db:80");
        cluster.Hosts[0].Run("run", "-d", "--name", $"db-{network}", "--network", network, "--label", "overlaynet.group=db", Images.Busybox,
            "httpd", "-f");
        var address = cluster.Hosts[0].Address($"db-{network}", network);
        Wait.Until("it listens", () => cluster.Hosts[0].Exec($"db-{network}", Connect(address)).Code == 0);
        return address;
    }
}
