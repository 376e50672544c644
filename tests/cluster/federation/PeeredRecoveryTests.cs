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

    [Fact]
    public void A_rollback_across_both_clusters_CA_rotations_names_the_commands_that_peer_them_again()
    {
        using var sites = new Sites(1, 1);
        var (other, manager) = (sites[1].Manager, sites[2].Manager);
        manager.Cli("detach", sites[2].Client.Name);
        manager.SaveDisk();
        Array.ForEach([manager, other], node => RotateAuthority(node, [node]));

        RollBack(manager);

        Array.ForEach([manager, other], node => UntilStatus(node, "use 'overlaynet peer rm'"));
        manager.Cli("peer", "rm", "dc1");
        other.Cli("peer", "rm", "dc2");
        other.Cli("peer", "add", "--name", "dc2", manager.Cli("peer", "token", "create", "--name", "dc1", "--quiet").Text, manager.Address);
        Array.ForEach([manager, other], node => Converge(node, [node]));
    }

    [Fact]
    public void A_peering_that_a_rollback_broke_is_named_and_a_newer_backup_repairs_it()
    {
        using var sites = new Sites(1, 2);
        var (other, manager, backup) = (sites[1].Manager, sites[2].Manager, $"{sites.Cluster.Directory}/backup");
        manager.Cli("detach", sites[2].Client.Name);
        manager.SaveDisk();
        manager.Cli("peer", "rm", "dc1");
        other.Cli("peer", "rm", "dc2");
        other.Cli("peer", "add", "--name", "dc2", manager.Cli("peer", "token", "create", "--name", "dc1", "--quiet").Text, manager.Address);
        manager.Cli("backup", "--output", backup);
        RollBack(manager);
        UntilStatus(manager, "was rolled back, for example");
        Array.ForEach([manager, other], node => UntilStatus(node, "restore a backup that has the current peering"));

        Assert.Contains("dc1 gets its newer secret", manager.Cli("restore", "--force", backup).Output, StringComparison.Ordinal);

        Converge(manager, sites[2].Nodes);
        Converge(other, [other]);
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
