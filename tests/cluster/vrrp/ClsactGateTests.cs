using OverlayNet.Kernel.Bpf;
using OverlayNet.Kernel.Netlink;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;
using OverlayNet.Vip.Fence;
using static OverlayNet.TestHarness.Failover.FencedHost;

namespace OverlayNet.ClusterTests.Vrrp;

/// <summary>The gate as tc filters, beside the other users of tc on the same link.</summary>
public sealed class ClsactGateTests : IDisposable
{
    private readonly FencedHost _world = new();

    public void Dispose() => _world.Dispose();

    [Theory]
    [InlineData("qdisc del dev eth0 clsact")]
    [InlineData("filter del dev eth0 ingress; tc filter del dev eth0 egress")]
    public void What_somebody_deleted_is_restored(string command)
    {
        using var gate = _world.Gate(tcx: false);
        Tc(command);
        Assert.NotEmpty(_world.Answered());

        _world.Repair(gate);

        Assert.Null(gate.Fallback);
        Assert.Empty(_world.Answered());
    }

    [Fact]
    public void One_repair_restores_several_gates_and_the_next_changes_nothing()
    {
        using var first = _world.Gate(tcx: false);
        using var second = _world.AnotherGate(_world.Config with { Name = $"{_world.Config.Name}b" });
        Tc("qdisc del dev eth0 clsact");

        _world.Repair(first, second);
        var repaired = Tc("filter show dev eth0 egress");
        _world.Repair(first, second);

        Assert.Equal((null, null), (first.Fallback, second.Fallback));
        // The gates and the dispatcher, once each.
        Assert.Equal(3, repaired.Split("overlaynet-vip-").Length - 1);
        Assert.Equal(repaired, Tc("filter show dev eth0 egress"));
        _world.Inside(second.Remove);
    }

    /// <summary>Cilium attaches at priority 1 with handle 1, and its verdict ends the hook.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_gate_runs_before_a_filter_that_accepts_everything_and_leaves_that_in_place(bool otherFirst)
    {
        if (otherFirst)
        {
            Tc("qdisc add dev eth0 clsact");
            AcceptEverything();
        }
        using var gate = _world.Gate(tcx: false);
        if (!otherFirst)
        {
            AcceptEverything();
            _world.Repair(gate);
        }
        Assert.Null(gate.Fallback);
        Assert.Empty(_world.Answered());
        // The gate and the dispatcher, once each.
        Assert.Equal(2, Tc("filter show dev eth0 egress").Split("overlaynet-vip-").Length - 1);

        _world.Inside(gate.Remove);

        var left = Tc("filter show dev eth0 egress");
        Assert.Contains("other", left, StringComparison.Ordinal);
        Assert.DoesNotContain("overlaynet", left, StringComparison.Ordinal);
    }

    [Fact]
    public void The_last_gate_deletes_only_a_qdisc_that_a_gate_added()
    {
        Tc("qdisc add dev eth1 clsact");
        var before = Tc("qdisc show");
        using var first = _world.Gate(tcx: false);
        using var second = _world.AnotherGate(_world.Config with { Name = $"{_world.Config.Name}b" });

        _world.Inside(first.Remove);
        var answered = _world.Answered();
        _world.Inside(second.Remove);

        Assert.Empty(answered);
        Assert.Equal(before, Tc("qdisc show"));
    }

    [Fact]
    public void Filters_are_harmless_once_an_earlier_release_has_removed_the_pins()
    {
        _world.Gate(tcx: false).Dispose();

        BpfFileSystem.RemoveDirectory($"{BpfGate.PinRoot}/{_world.Config.Name}");

        Wait.Until("the kernel has emptied the program array", () => Ping(_world.Host, Vip4));
        Assert.Equal(AllClients, _world.Answered());
    }

    [Theory]
    [InlineData("qdisc add dev eth0 ingress", "qdisc del dev eth0 ingress", "eth0: the interface has an ingress qdisc")]
    [InlineData("qdisc add dev eth0 clsact; tc filter add dev eth0 egress prio 1 u32 match ip dst 192.0.2.1",
        "filter del dev eth0 egress prio 1", "eth0: a non-BPF tc filter")]
    public void Nftables_helps_for_as_long_as_the_gate_cannot_be_first_at_both_hooks(string obstacle, string remedy, string reason)
    {
        Tc(obstacle);
        using var gate = _world.Gate(tcx: false);
        Assert.Equal("nft meta time + bpf boot time", gate.Name);
        Assert.StartsWith($"no BPF fencing filter ({reason}", gate.Fallback, StringComparison.Ordinal);
        Assert.Contains("overlaynet-vip-", _world.SaveAndBoot(), StringComparison.Ordinal);
        // What could be attached still stops every client when the tables are gone.
        _world.Reload("");
        Assert.Empty(_world.Answered());
        gate.SetDeadline(TimeSpan.MaxValue);
        Assert.Equal(AllClients, _world.Answered());

        Tc(remedy);
        _world.Repair(gate);

        Assert.Equal(("bpf boot time", null), (gate.Name, gate.Fallback));
        Assert.Equal("", _world.SaveAndBoot());
        gate.SetDeadline(TimeSpan.Zero);
        Assert.Empty(_world.Answered());
    }

    private string Tc(string command) => _world.Host.Run("sh", "-ec", $"tc {command}");

    private void AcceptEverything() => _world.Inside(() =>
    {
        var code = new BpfAssembler();
        code.Move(BpfRegister.R0, BpfVerdict.Pass);
        code.Exit();
        using var program = BpfProgram.Load(BpfProgramType.SchedulerClassifier, "other", code.Assemble());
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        var link = new RouteLinks(socket).Require("eth0").Index;
        foreach (var egress in new[] { false, true })
            new RouteTrafficControl(socket).AddBpf(new TcFilter(link, egress, Priority: 1, Handle: 1, "other"), program.Fd);
    });
}
