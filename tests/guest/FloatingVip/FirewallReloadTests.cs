using OverlayNet.Kernel;
using OverlayNet.TestHarness.Failover;
using OverlayNet.Vip.Fence;

namespace OverlayNet.GuestTests.FloatingVip;

/// <summary>The fence and saved rulesets on the guest's kernel. Debian 12's has no TCX, so the gate must find clsact by itself.</summary>
public sealed class FirewallReloadTests
{
    [Fact]
    public void The_fence_is_in_bpf_and_keeps_its_deadline_through_a_flush_without_its_process()
    {
        using var world = new FencedHost();
        var qdiscs = world.Host.Run("tc", "qdisc", "show");
        using (var gate = world.Gate())
        {
            Assert.Equal(("bpf boot time", null), (gate.Name, gate.Fallback));
            Assert.Equal("", world.SaveAndBoot());
            gate.SetDeadline(BootClock.Now + TimeSpan.FromHours(1));
        }
        var filters = world.Host.Run("tc", "filter", "show", "dev", "eth0", "egress");
        Assert.Equal(Environment.OSVersion.Version < new Version(6, 6), filters.Contains("overlaynet-vip-", StringComparison.Ordinal));
        world.Reload("");
        Assert.Equal(FencedHost.AllClients, world.Answered());

        TimeSpan deadline;
        using (var successor = world.Gate())
            successor.SetDeadline(deadline = BootClock.Now + TimeSpan.FromSeconds(1));
        world.Reload("");
        FencedHost.AwaitBootTime(deadline);
        Assert.Empty(world.Answered());

        world.RemoveGate();
        Assert.Equal(qdiscs, world.Host.Run("tc", "qdisc", "show"));
        Assert.Equal(FencedHost.AllClients, world.Answered());
    }

    [Fact]
    public void The_nft_gate_loads_again_before_its_link_exists()
    {
        using var world = new FencedHost();
        using var gate = world.Inside(() => new NftGate(world.Config, BootClock.Now + TimeSpan.FromMinutes(1)));

        Assert.Contains("meta time", world.SaveAndBoot(), StringComparison.Ordinal);
    }
}
