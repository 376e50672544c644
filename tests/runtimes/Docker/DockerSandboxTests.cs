using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>A container's namespace appears late, or where the daemon cannot see it.</summary>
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

    [Fact]
    public void Status_names_a_container_whose_namespace_is_mounted_where_the_daemon_cannot_see_it()
    {
        var host = cluster.Hosts[1];
        cluster.CreateNetwork("hidden");
        var dockerd = File.ReadAllText($"{host.Directory}/docker.pid").Trim();
        // As if the daemon ran in a container without the mount option rshared.
        Commands.Run("nsenter", $"--mount=/proc/{dockerd}/ns/mnt", "mount", "--make-rprivate", host.Directory).Succeeded();

        host.Run("run", "-d", "--name", "unseen", "--network", "hidden", Images.Busybox, "sleep", "1d");

        Wait.Until("status reports it", () => host.Node.TryCli("status").Output.Contains("container unseen", StringComparison.Ordinal));
        Assert.Contains("rshared", host.Node.TryCli("doctor", "--quick").Output, StringComparison.Ordinal);
    }
}
