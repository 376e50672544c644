using OverlayNet.TestHarness;
using static OverlayNet.ClusterTests.FloatingVip.VipBed;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>A fenced floating VIP with <c>--store-loss vrrp</c>.</summary>
[Collection(Alone.Name)]
public sealed class StoreLossVrrpTests
{
    [Fact]
    public void The_holder_keeps_the_address_when_the_manager_is_lost_and_when_it_returns()
    {
        using var bed = new VipBed();
        var (holder, calls) = (bed.First, bed.Script("calls", ""));
        bed.Create("fenced", "--store-loss", "vrrp", "--address", $"{Vip6}/64", "--notify-script", $"sh -c 'echo $2 >>{calls}',user=root");
        bed.AwaitOwner(holder);
        Wait.Until("the scripts have run", () => File.ReadAllLines(calls).Contains("MASTER"));
        using var changes = BackgroundProcess.InHost("ip", "-n", holder.Netns, "-o", "monitor", "address");
        Wait.Until("the monitor sees a renewal", () => changes.Output.Contains(Vip4, StringComparison.Ordinal));
        File.WriteAllText(calls, "");

        bed.Manager.Kill();
        AwaitState(holder, "unfenced");
        AwaitState(bed.Second, "unfenced");
        // Longer than the lease's lifetime of the addresses.
        Assert.Equal(0, Commands.In(bed.Cluster.Outside, "ping", "-c", "25", "-i", "0.2", "-w", "30", Vip4).Code);
        bed.Manager.Start();
        AwaitState(holder, "holder");
        AwaitState(bed.Second, "fenced");

        bed.AwaitOwner(holder);
        Assert.DoesNotContain("Deleted", changes.Output, StringComparison.Ordinal);
        Assert.Empty(File.ReadAllLines(calls));
    }
}
