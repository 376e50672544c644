using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>What Docker is left with when its node leaves the cluster, or the package is removed.</summary>
public sealed class DockerRemovalTests
{
    [Fact]
    public void Leave_and_clear_remove_our_networks_from_Docker_and_a_reinstallation_restores_them()
    {
        using var cluster = new DockerCluster();
        var (manager, worker) = (cluster.Hosts[0], cluster.Hosts[1]);
        cluster.CreateNetwork("app");
        manager.Run("network", "create", "-d", "overlaynet", "--ipam-driver", "overlaynet", "mine");
        cluster.AwaitNetwork("mine");
        var id = (string?)cluster.Manager.CliJson("network", "inspect", "mine")[0]!["id"];
        foreach (var host in cluster.Hosts)
        {
            host.Run("network", "create", "local");
            foreach (var name in new[] { "running", "stopped" })
                host.Run("run", "-d", "--name", name, "--network", "app", Images.Busybox, "sleep", "3600");
            host.Run("network", "connect", "local", "running");
            host.Run("stop", "-t", "0", "stopped");
        }

        Assert.Equal("", worker.Node.Cli("leave").Error);
        AssertClean(worker);

        manager.Node.Stop();
        Assert.Equal("", Clear(manager).Error);
        AssertClean(manager);

        manager.Node.Start();
        Wait.Until("the stopped container starts again", () => manager.TryRun("start", "stopped").Code == 0);
        Wait.Until("Docker has its own network again", () => manager.TryRun("network", "inspect", "mine").Code == 0);
        Assert.Equal(id, (string?)cluster.Manager.CliJson("network", "inspect", "mine")[0]!["id"]);

        manager.Stop();
        manager.Node.Stop();
        Assert.Contains("docker network rm", Clear(manager).Error, StringComparison.Ordinal);
    }

    private static CommandResult Clear(DockerHost host) => Commands.Run("nsenter", $"--net=/run/netns/{host.Node.Netns}",
        Path.Combine(Tree.Out, "overlaynetd"), "clear", "--config", $"{host.Node.Directory}/config.yaml", "--log-level", "error")
        .Succeeded();

    private static void AssertClean(DockerHost host)
    {
        Assert.Equal(["bridge", "host", "local", "none"], host.Run("network", "ls", "--format", "{{.Name}}").Lines.Order());
        // The container keeps running, with the routes and names of its other network.
        Assert.Contains("default", host.Exec("running", "ip", "route").Succeeded().Output, StringComparison.Ordinal);
        host.Run("run", "-d", "--name", "neighbour", "--network", "local", Images.Busybox, "sleep", "3600");
        host.Exec("running", "nslookup", "-type=a", "neighbour.").Succeeded();
    }
}
