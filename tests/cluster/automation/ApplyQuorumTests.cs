using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Automation;

public sealed class ApplyQuorumTests
{
    [Fact]
    public void A_manager_without_quorum_does_not_claim_that_the_cluster_matches()
    {
        using var cluster = Cluster.Start(2);
        var (manager, file) = (cluster.Nodes[0], $"{cluster.Directory}/cluster.yaml");
        File.WriteAllText(file, "networks:\n  app: {}\n");
        manager.Cli("apply", "-f", file);
        manager.Cli("node", "promote", "node2");
        ManagersCluster.UntilVoters(manager, 2);

        cluster.Nodes[1].PowerOff();

        Assert.Equal(1, manager.TryCli("apply", "-f", file).Code);
        Assert.Contains("may be stale", manager.Cli("apply", "--dry-run", "-f", file).Error);
    }
}
