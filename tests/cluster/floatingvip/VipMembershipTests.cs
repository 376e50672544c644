using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using static OverlayNet.ClusterTests.FloatingVip.VipBed;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>Only a current and eligible member holds a floating VIP, whatever happened to the node before.</summary>
public sealed class VipMembershipTests
{
    [Theory]
    [InlineData("vrrp", "process:no-such-process")]
    [InlineData("vrrp", "script:/bin/false,fall=20")]
    [InlineData("fenced", "script:/bin/false,fall=20")]
    public void A_node_whose_check_fails_from_the_start_never_holds_it(string mode, string track)
    {
        using var bed = new VipBed();
        bed.Create(mode, "--track", track);
        AwaitFault();
        bed.First.Stop();
        bed.First.Start();
        AwaitFault();

        Assert.All(bed.Cluster.Nodes, node => Assert.DoesNotContain("-> Active", node.Log, StringComparison.Ordinal));
        bed.Manager.Cli("vip", "update", "--track", "", "front");
        bed.AwaitOwner(bed.First);

        void AwaitFault()
        {
            Wait.Until("the check has failed", () => $"{Explain(bed.First)?["priorityReason"]}".Contains("down", StringComparison.Ordinal));
            // Longer than a backup waits for a master.
            Thread.Sleep(1500);
        }
    }

    [Fact]
    public void A_drained_node_does_not_take_it_after_a_restart()
    {
        using var bed = new VipBed();
        bed.Create("vrrp");
        bed.AwaitOwner(bed.First);
        bed.Manager.Cli("node", "drain", "node2");
        bed.AwaitOwner(bed.Second);
        bed.First.Stop();
        var logged = bed.First.Log.Length;

        bed.First.Start();
        Wait.Until("it hears the holder", () => Explain(bed.First)?["peers"]?.AsArray().Count > 0);
        Thread.Sleep(1500);

        Assert.DoesNotContain("-> Active", bed.First.Log[logged..], StringComparison.Ordinal);
    }

    [Fact]
    public void A_node_with_a_fault_names_the_master_and_reports_no_failure()
    {
        using var bed = new VipBed();
        bed.Create("vrrp", "--track", "process:no-such-process,node=node2");
        bed.AwaitOwner(bed.Second);
        bed.Manager.Stop();

        Wait.Until("it hears the master", () => (double?)Explain(bed.First)?["peers"]?.AsArray().FirstOrDefault()?["secondsAgo"] < 0.5);

        Assert.Contains("holder      node3", bed.First.TryCli("vip", "explain", "front").Output, StringComparison.Ordinal);
        Assert.Null(Explain(bed.First)!["failure"]);
    }

    [Fact]
    public void A_fenced_holder_keeps_it_through_a_restart_while_its_check_has_no_result_yet()
    {
        using var bed = new VipBed();
        var (slow, done) = ($"{bed.Cluster.Directory}/slow", $"{bed.Cluster.Directory}/done");
        var check = bed.Script("check", $"#!/bin/sh\n[ -e {slow} ] || exit 0\nwhile [ ! -e {done} ]; do sleep 0.1; done\nexit 1\n");
        bed.Create("fenced", "--track", $"command:{check},timeout=1m,user=root,node=node2");
        AwaitState(bed.First, "holder");
        var epoch = (int)Explain(bed.First)!["epoch"]!;
        Wait.Until("it has cached its lease", () => JsonNode.Parse(File.ReadAllText($"{bed.First.State}/snapshot.json"))!.ToJsonString()
            .Contains($"\"epoch\":{Cluster.Number(epoch)}", StringComparison.Ordinal));
        File.WriteAllText(slow, "");

        bed.First.Kill();
        bed.First.Start();

        AwaitState(bed.First, "holder");
        File.WriteAllText(done, "");
        bed.AwaitOwner(bed.Second);
    }

    [Fact]
    public void A_weighted_track_that_fails_after_a_move_ends_the_move()
    {
        using var bed = new VipBed();
        var level = bed.Script("level", "0");
        bed.Create("fenced", "--track", $"file:{level},weight=-10,node=node3");
        bed.AwaitOwner(bed.First);
        bed.Manager.Cli("vip", "move", "front", "node3");
        bed.AwaitOwner(bed.Second);

        File.WriteAllText(level, "1");

        bed.AwaitOwner(bed.First);
    }

    [Fact]
    public void A_removed_node_stays_out_even_without_a_manager_and_has_its_priority_again_when_it_rejoins()
    {
        using var bed = new VipBed();
        bed.Create("vrrp", "--macvlan");
        bed.AwaitOwner(bed.First);
        Wait.Until("it has cached the floating VIP",
            () => File.ReadAllText($"{bed.First.State}/snapshot.json").Contains(Vip4, StringComparison.Ordinal));
        Assert.Equal("1", ArpIgnore());
        bed.First.Kill();
        bed.Manager.Cli("node", "rm", "--force", "node2");

        bed.First.Start();
        AwaitRefusal();
        bed.AwaitOwner(bed.Second);
        Assert.Equal("0", ArpIgnore());

        bed.Manager.Stop();
        bed.First.Kill();
        bed.First.Start();
        AwaitRefusal();
        Assert.False(Has(bed.First));

        bed.Manager.Start();
        bed.First.Cli("leave", "--force");
        bed.First.Cli("join", "--token", bed.Manager.Cli("token", "show", "--quiet", "worker").Text, "--address", bed.First.Address,
            "--name", "node2", bed.Manager.Address);
        bed.AwaitOwner(bed.First);
        Assert.Equal(150, (int)Explain(bed.First)!["priority"]!);

        string ArpIgnore() => Commands.AsRootIn(bed.First.Netns, "sysctl", "-n", "net.ipv4.conf.eth0.arp_ignore").Text;
        void AwaitRefusal() => Wait.Until("it knows that it was removed",
            () => $"{Explain(bed.First)?["reason"]}".Contains("removed", StringComparison.Ordinal), seen: () => $"{Explain(bed.First)}");
    }

    [Fact]
    public void Full_disks_on_the_holder_and_on_the_only_manager_do_not_cost_it()
    {
        var cluster = Cluster.Lay(3);
        using var bed = new VipBed(cluster);
        ClusterNode[] full = [bed.Manager, bed.First];
        try
        {
            foreach (var node in full)
            {
                Directory.CreateDirectory(node.State);
                Commands.Run("mount", "-t", "tmpfs", "-o", "size=6m,mode=700", "state", node.State).Succeeded();
            }
            foreach (var node in cluster.Nodes)
                node.Start();
            Cluster.Script("form", cluster.Directory);
            bed.Create("fenced");
            bed.AwaitOwner(bed.First);
            foreach (var node in full)
                Assert.NotEqual(0, Commands.Run("dd", "if=/dev/zero", $"of={node.State}/filler").Code);

            // The journal cannot list this address, and the next process must still know it as its own.
            bed.Manager.Cli("vip", "update", "--address", $"{Vip4}/24", "--address", "192.0.2.101/24", "front");
            bed.AwaitOwner(bed.First, "192.0.2.101");
            bed.First.Kill();
            bed.First.Start();
            AwaitState(bed.First, "holder");
            bed.AwaitOwner(bed.First, "192.0.2.101");

            // More than the write-ahead log holds.
            for (var i = 0; i < 20; i++)
                bed.Manager.Cli("vip", "update", "--label", $"change={i}{new string('x', 200)}", "front");
            bed.Manager.Cli("vip", "move", "front", "node3");
            bed.AwaitOwner(bed.Second);

            var spilled = $"{bed.First.Socket}.snapshot.json";
            Wait.Until("it has cached the changes elsewhere",
                () => File.ReadAllText(spilled).Contains("192.0.2.101", StringComparison.Ordinal));
            bed.Manager.Kill();
            bed.First.Kill();
            bed.First.Start();
            Assert.Contains("192.0.2.101/24", Explain(bed.First)!["addresses"]!.AsArray().GetValues<string>());
            File.Delete($"{bed.First.State}/filler");
            Wait.Until("the disk has taken them", () => File.ReadAllText($"{bed.First.State}/snapshot.json") == File.ReadAllText(spilled));
        }
        finally
        {
            foreach (var node in full)
                Commands.Run("umount", "--lazy", node.State);
        }
    }
}
