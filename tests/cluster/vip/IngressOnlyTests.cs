using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>A node keeps a network without containers for as long as the network publishes ports.</summary>
public sealed class IngressOnlyTests
{
    [Fact]
    public void Service_VIPs_leave_a_node_whose_last_container_ended_while_its_daemon_was_down()
    {
        // A host that is a client keeps the service VIPs.
        using var cluster = Cluster.Start(2, 4, "host.networks: []");
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Cli("network", "create", "--subnet", "10.64.0.0/24", "app");
        var vip = (string)manager.CliJson("service", "create", "--network", "app", "--port", "80", "inner")["vip4"]!;
        manager.Cli("service", "create", "--network", "app", "--port", "8464:80", "web");
        cluster.AddBackend("web1", manager, "app", "web,inner");
        var last = cluster.Attach("last", worker, "app");
        var netns = worker.NetworkNamespace("app");
        Assert.True(HasVip());

        worker.Kill();
        last.Remove();
        manager.Cli("endpoint", "rm", "last");
        // Otherwise the daemon would first apply its cached state, and so know the namespace.
        worker.DeleteCachedState();
        worker.Start();

        Wait.Until("the service VIP is gone", () => !HasVip());
        Commands.In(cluster.Outside, "curl", "-sf", "-m", "5", $"http://{worker.Address}:8464/").Succeeded();

        bool HasVip() => Commands.AsRootIn(netns, "nft", "list", "ruleset").Succeeded()
            .Output.Contains($"{vip} ", StringComparison.Ordinal);
    }
}
