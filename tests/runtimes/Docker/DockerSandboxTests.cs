using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>A container's namespace appears late.</summary>
public sealed class DockerSandboxTests(DockerCluster cluster) : IClassFixture<DockerCluster>
{
    [Fact]
    public void A_container_whose_start_takes_most_of_a_minute_keeps_its_endpoint()
    {
        var host = cluster.Hosts[0];
        cluster.CreateNetwork("slow");
        // Longer than the 20 s after which a missing endpoint is removed, with a sync period before and after.
        host.BeforeRuntime("sleep 45");

        Commands.Run(TimeSpan.FromMinutes(3), "/usr/bin/docker", "-H", $"unix://{host.Socket}", "run", "-d", "--name", "late",
            "--runtime", DockerHost.HookedRuntime, "--network", "slow", Images.Busybox, "sleep", "1d").Succeeded();

        var address = host.Address("late", "slow");
        Wait.Until("it is ready", () => cluster.Endpoints("slow").Contains(("late", address, "healthy")));
        Assert.DoesNotContain("no longer has its container", host.Node.Cli("events").Output, StringComparison.Ordinal);
    }
}
