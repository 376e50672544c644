using static OverlayNet.ClusterTests.Managers.Recovery;

namespace OverlayNet.ClusterTests.Federation;

/// <summary>Restores and rollbacks of a cluster that exports a service.</summary>
public sealed class PeeredRecoveryTests
{
    [Fact]
    public void A_peer_gets_no_old_keys_from_a_rollback_and_no_withdrawn_export_from_a_restore()
    {
        using var sites = new Sites(1, 2);
        var (manager, nodes, backup) = (sites[2].Manager, sites[2].Nodes, $"{sites.Cluster.Directory}/backup");
        manager.Cli("detach", sites[2].Client.Name);
        manager.Cli("backup", "--output", backup);
        manager.SaveDisk();
        manager.Cli("restore", "--force", backup);
        Converge(manager, nodes);
        manager.Cli("tunnel", "rotate", "--all");
        using var traffic = Traffic(sites[1].Client, "web.app.dc2.overlay.internal");

        RollBack(manager);
        Converge(manager, nodes);
        AssertUninterrupted(traffic);

        manager.Cli("service", "export", "--to", "", "web");
        Assert.Contains("to dc1 was withdrawn", manager.Cli("restore", "--force", backup).Output, StringComparison.Ordinal);
        Converge(manager, nodes);
        Assert.Null(manager.CliJson("service", "inspect", "web")[0]!["peering"]);
    }

    [Theory]
    [InlineData("restore")]
    [InlineData("rollback")]
    public void A_peer_does_not_reach_a_service_that_was_created_again_without_its_export(string loss)
    {
        using var sites = new Sites(1, 2);
        var (manager, nodes, backup) = (sites[2].Manager, sites[2].Nodes, $"{sites.Cluster.Directory}/backup");
        manager.Cli("detach", sites[2].Client.Name);
        manager.Cli("backup", "--output", backup);
        manager.SaveDisk();
        nodes[1].Cli("detach", sites[2].Server.Name);
        manager.Cli("service", "rm", "web");
        manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        sites.Cluster.AddBackend("private", nodes[1], "app", "web");
        Converge(manager, nodes);

        if (loss == "restore")
            manager.Cli("restore", "--force", backup);
        else
            RollBack(manager);

        Converge(manager, nodes);
        Assert.Null(manager.CliJson("service", "inspect", "web")[0]!["peering"]);
        UntilAnswered(sites.Cluster.Attach("local", nodes[1], "app"), "web");
        Assert.Equal("", sites[1].Ask("web.app.dc2.overlay.internal"));
    }
}
