using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;
using static OverlayNet.TestHarness.Managers.Recovery;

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
        Keep(manager);
        Converge(manager, nodes);
        AssertUninterrupted(traffic);

        manager.Cli("service", "export", "--to", "", "web");
        Assert.Contains("to dc1 was withdrawn", manager.Cli("restore", "--force", backup).Output, StringComparison.Ordinal);
        Converge(manager, nodes);
        Assert.Null(manager.CliJson("service", "inspect", "web")[0]!["peering"]);
    }

    [Theory]
    [InlineData("rollback")]
    [InlineData("restore on a new host")]
    public void A_removed_peer_is_not_readmitted(string loss)
    {
        using var sites = new Sites(1, 2);
        var (other, manager, worker) = (sites[1].Manager, sites[2].Manager, sites[2].Nodes[1]);
        var backup = $"{sites.Cluster.Directory}/backup";
        manager.Cli("detach", sites[2].Client.Name);
        manager.Cli("backup", "--output", backup);
        manager.SaveDisk();
        manager.Cli("peer", "rm", "dc1");
        Converge(manager, sites[2].Nodes);
        worker.Kill();
        worker.Start();

        if (loss == "rollback")
        {
            RollBack(manager);
            Keep(manager);
        }
        else
        {
            Reinstall(manager);
            manager.Cli("restore", "--name", manager.Name, backup);
        }

        UntilStatus(manager, "peer dc1 was removed before the restore or rollback, and stays removed");
        Converge(manager, sites[2].Nodes);
        Assert.Empty(manager.Get("/v1/peering").AsArray());
        Assert.Null(manager.CliJson("service", "inspect", "web")[0]!["peering"]);
        Assert.Equal("", sites[1].Ask("web-dc2"));
        Assert.NotEqual(0, other.TryCli("node", "ls", "--dc", "dc2").Code);
    }

    [Fact]
    public void A_rollback_gives_a_peer_neither_its_access_level_nor_a_withdrawn_export_back()
    {
        using var sites = new Sites(1, 2);
        var manager = sites[2].Manager;
        manager.Cli("detach", sites[2].Client.Name);
        manager.SaveDisk();
        manager.Cli("peer", "update", "--allow", "none", "dc1");
        manager.Cli("service", "export", "--to", "", "web");
        Converge(manager, sites[2].Nodes);

        RollBack(manager);
        Keep(manager);

        Converge(manager, sites[2].Nodes);
        Assert.Equal("none", (string?)manager.Get("/v1/peering")[0]!["allow"]);
        Assert.Null(manager.CliJson("service", "inspect", "web")[0]!["peering"]);
        UntilStatus(manager, "peer dc1 has '--allow none' again");
        UntilStatus(manager, "the export of service 'web' to dc1 was withdrawn");
    }

    [Theory]
    [InlineData("rollback")]
    [InlineData("restore on a new host")]
    public void A_stopped_node_does_not_answer_a_new_export_with_the_service_that_had_its_number(string loss)
    {
        using var sites = new Sites(1, 2);
        var (home, manager, worker) = (sites[1], sites[2].Manager, sites[2].Nodes[1]);
        var backup = $"{sites.Cluster.Directory}/backup";
        manager.Cli("detach", sites[2].Client.Name);
        foreach (var name in new[] { "db", "cache" })
        {
            manager.Cli("service", "create", "--network", "app", "--port", "80", name);
            sites.Cluster.AddBackend($"{name}-1", worker, "app", name);
        }
        manager.Cli("backup", "--output", backup);
        manager.SaveDisk();
        Import("db");
        Wait.Until("db answers", () => home.Ask("db-dc2") == "db-1");
        worker.Stop();
        if (loss == "rollback")
        {
            RollBack(manager);
        }
        else
        {
            Reinstall(manager);
            manager.Cli("restore", "--name", manager.Name, backup);
        }
        Wait.Until("dc1 no longer uses db", () => manager.Cli("peer", "ls").Output.Contains("heard", StringComparison.Ordinal)
            && JsonNode.Parse(File.ReadAllText($"{manager.State}/snapshot.json"))!["peers"]![0]!["site"]!["usage"]!["exports"]!
                .AsArray().Count == 1 && home.Manager.Get("/v1/peering")[0]!["offers"]!.AsArray().Count == 1, Limit);

        Import("cache");

        Assert.All(Enumerable.Range(0, 5).Select(_ => home.Ask("cache-dc2")), answer => Assert.Equal("", answer));
        Assert.Equal(sites[2].Server.Name, home.Ask("web-dc2"));
        worker.Start();
        if (loss == "rollback")
            Keep(manager);
        Converge(manager, sites[2].Nodes);
        // The worker's report of the rollback has withdrawn it.
        if (loss == "rollback")
            manager.Cli("service", "export", "--to", "dc1", "cache");
        Wait.Until("cache answers", () => home.Ask("cache-dc2") == "cache-1", Limit);

        void Import(string name)
        {
            manager.Cli("service", "export", "--to", "dc1", name);
            Wait.Until($"{name} is imported", () => home.Manager.TryCli("service", "import", $"dc2:app/{name}").Code == 0, Limit);
        }
    }

    [Theory]
    [InlineData("restore")]
    [InlineData("rollback")]
    public void A_network_that_was_created_again_to_encrypt_it_stays_encrypted(string loss)
    {
        using var cluster = Cluster.Start(2, 4, EncryptedCluster.Userspace);
        var (manager, backup) = (cluster.Nodes[0], $"{cluster.Directory}/backup");
        EncryptedCluster.UntilKeys(manager);
        manager.Cli("network", "create", "secret");
        manager.Cli("backup", "--output", backup);
        manager.SaveDisk();
        manager.Cli("network", "rm", "secret");
        manager.Cli("network", "create", "--encrypted", "secret");
        Converge(manager, cluster.Nodes);

        if (loss == "restore")
        {
            Assert.Contains("stays encrypted", manager.Cli("restore", "--force", backup).Output, StringComparison.Ordinal);
        }
        else
        {
            RollBack(manager);
            Keep(manager);
        }

        Converge(manager, cluster.Nodes);
        Assert.Equal("true", manager.Cli("network", "ls", "--format", "{{.Encrypted}}").Text);
    }

    [Fact]
    public void A_removed_peer_changes_nothing_before_the_rollback_is_noticed()
    {
        using var sites = new Sites(2, 1);
        var (manager, other) = (sites[1].Manager, sites[2].Manager);
        manager.Cli("detach", sites[1].Client.Name);
        manager.SaveDisk();
        // Its manager misses the removal, and so does not give up on the peering.
        other.Stop();
        manager.Cli("peer", "rm", "dc2");
        Converge(manager, sites[1].Nodes);
        manager.PowerOff();
        manager.RevertDisk();
        other.Start();

        manager.Boot();

        Assert.NotEqual(0, other.TryCli("network", "create", "--dc", "dc1", "intruder").Code);
        UntilStatus(manager, "only the managers have service web-dc2, peer dc2");
        Assert.NotEqual(0, other.TryCli("network", "create", "--dc", "dc1", "intruder").Code);
        Keep(manager);
        UntilStatus(manager, "stays removed");
        Assert.DoesNotContain("intruder", manager.Cli("network", "ls").Output, StringComparison.Ordinal);
    }

    [Fact]
    public void A_peering_outlives_a_rollback_across_both_clusters_CA_rotations()
    {
        using var sites = new Sites(1, 1);
        var (other, manager) = (sites[1].Manager, sites[2].Manager);
        manager.Cli("detach", sites[2].Client.Name);
        manager.SaveDisk();
        Array.ForEach([manager, other], node => RotateAuthority(node, [node]));

        RollBack(manager);

        foreach (var (node, peer) in new[] { (manager, "dc1"), (other, "dc2") })
            Wait.Until($"{peer} answers", () => node.TryCli("node", "ls", "--dc", peer).Code == 0, Limit, () => Status(node));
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

    [Fact]
    public void A_peering_that_one_side_removed_is_renewed_with_the_other_sides_imports()
    {
        using var sites = new Sites(1, 1);
        var (home, other) = (sites[1].Manager, sites[2].Manager);
        other.Cli("peer", "rm", "dc1");
        UntilStatus(home, "'overlaynet peer update --token TOKEN dc2'");

        home.Cli("peer", "update", "--token", other.Cli("peer", "token", "create", "--name", "dc1", "--quiet").Text, "dc2");
        other.Cli("service", "export", "--to", "dc1", "web");

        sites[1].UntilAnswered("web-dc2", sites[2]);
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
        {
            manager.Cli("restore", "--force", backup);
        }
        else
        {
            RollBack(manager);
            Keep(manager);
        }

        Converge(manager, nodes);
        Assert.Null(manager.CliJson("service", "inspect", "web")[0]!["peering"]);
        UntilAnswered(sites.Cluster.Attach("local", nodes[1], "app"), "web");
        Assert.Equal("", sites[1].Ask("web.app.dc2.overlay.internal"));
    }
}
