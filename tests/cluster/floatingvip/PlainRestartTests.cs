using OverlayNet.Kernel;
using OverlayNet.TestHarness;
using static OverlayNet.ClusterTests.FloatingVip.VipBed;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>A floating VIP in plain VRRP while its holder's daemon is away.</summary>
public sealed class PlainRestartTests
{
    [Theory]
    [InlineData("--macvlan=false")]
    [InlineData("--macvlan")]
    public void A_restart_or_a_crash_changes_nothing_and_a_stop_hands_over(string macvlan)
    {
        using var bed = new VipBed();
        var (holder, calls, slow) = (bed.First, bed.Script("calls", ""), $"{bed.Cluster.Directory}/slow");
        var check = bed.Script("check", $"#!/bin/sh\nwhile [ -e {slow} ]; do sleep 0.1; done\n");
        bed.Manager.Cli("network", "create", "--subnet", "10.65.0.0/24", "app");
        bed.Manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        bed.Cluster.AddBackend("web1", bed.Manager, "app", "web");
        bed.Create("vrrp", macvlan, "--address", $"{Vip6}/64", "--service", "web", "--port", "80",
            "--route", $"203.0.113.0/24,via=192.0.2.254,source={Vip4}", "--route", "2001:db8:9::/64,via=2001:db8:2::fe,table=100",
            "--rule", $"from:{Vip4}/32,table=100", "--track", $"command:{check},timeout=5m,user=root,node=node2",
            "--notify-script", $"sh -c 'echo $2 >>{calls}',user=root,node=node2");
        bed.AwaitOwner(holder);
        // Long enough for a daemon to start on a busy machine.
        bed.Manager.Cli("vip", "update", "--advert", "10s", "front");
        Wait.Until("the backup hears the new interval",
            () => Explain(bed.Second)!["peers"]!.AsArray().Any(peer => (int)peer!["advertMs"]! == 10_000));
        Wait.Until("the holder has cached it",
            () => File.ReadAllText($"{holder.State}/snapshot.json").Contains("\"advertMs\":10000", StringComparison.Ordinal));
        Wait.Until("the service answers", Fetches);
        File.WriteAllText(calls, "");
        File.WriteAllText(slow, "");
        var backupLog = bed.Second.Log.Length;
        using var changes = BackgroundProcess.InHost("ip", "-n", holder.Netns, "-o", "monitor", "address", "route", "rule");
        Wait.Until("the monitor sees a renewal", () => changes.Output.Contains(Vip4, StringComparison.Ordinal));

        foreach (var signal in new[] { "QUIT", "KILL" })
        {
            End(holder, signal);
            Assert.True(Fetches());
            holder.Start();
            AwaitState(holder, "active");
            Assert.True(Fetches());
        }

        Assert.DoesNotContain("Deleted", changes.Output, StringComparison.Ordinal);
        Assert.DoesNotContain("-> Active", bed.Second.Log[backupLog..], StringComparison.Ordinal);
        holder.Stop();
        Assert.False(Has(holder) || Has(holder, Vip6));
        Assert.DoesNotContain("proto 112", Ip(holder, "route") + Ip(holder, "-6", "route", "show", "table", "all") + Ip(holder, "rule"));
        Assert.Equal(["STOP"], File.ReadAllLines(calls));
        bed.AwaitOwner(bed.Second);

        bool Fetches() => Commands.In(bed.Cluster.Outside, "curl", "-sf", "-m", "5", $"http://{Vip4}/").Code == 0;
    }

    [Fact]
    public void The_kernel_removes_the_address_if_no_daemon_comes_and_a_late_one_is_a_backup()
    {
        using var bed = new VipBed();
        bed.Create("vrrp", "--no-preempt");
        Wait.Until("one of them has it", () => Has(bed.First) || Has(bed.Second));
        var (first, second) = Has(bed.First) ? (bed.First, bed.Second) : (bed.Second, bed.First);

        first.Kill();
        bed.AwaitOwner(second);
        first.Start();
        AwaitState(first, "backup");

        End(second, "QUIT");
        Wait.Until("the backup takes over", () => Has(first));
        var logged = second.Log.Length;
        second.Start();

        AwaitState(second, "backup");
        bed.AwaitOwner(first);
        Assert.DoesNotContain("-> Active", second.Log[logged..], StringComparison.Ordinal);
    }

    [Fact]
    public void A_holder_that_was_frozen_for_long_adds_the_address_again_without_an_alarm()
    {
        using var bed = new VipBed();
        bed.Create("vrrp");
        bed.AwaitOwner(bed.First);
        var undo = new Stack<Action>();
        FaultWorld.Freeze(bed.First.Pid, undo);
        try
        {
            bed.AwaitOwner(bed.Second);
        }
        finally
        {
            undo.Pop()();
        }

        bed.AwaitOwner(bed.First);
        Assert.Empty(Alarms(bed.First));
    }

    private static void End(ClusterNode node, string signal)
    {
        var pid = node.Pid;
        Commands.Run("kill", $"-{signal}", Cluster.Number(pid)).Succeeded();
        Wait.Until("the daemon has ended", () => ProcessTable.StartTime(pid) is null);
        // Waits for its last threads.
        node.Kill();
    }
}
