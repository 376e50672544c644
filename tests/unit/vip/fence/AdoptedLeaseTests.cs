using OverlayNet.Vip.Fence;

namespace OverlayNet.UnitTests.Vip.Fence;

/// <summary>A fence that starts with the first lease of a converted floating VIP.</summary>
public sealed class AdoptedLeaseTests
{
    private static readonly FenceConfig Config = new() { VipSet = "front", Node = "a", Timing = FenceTiming.Default };

    private static readonly FirstLease Lease = new(
        new LeaseRecord { Holder = "a", Version = new LeaseVersion(3, 1), Ttl = Config.Timing.Ttl }, 7, TimeSpan.FromSeconds(100));

    [Fact]
    public void The_lease_counts_from_its_commit_and_is_renewed_on_its_revision()
    {
        var (node, outputs) = Adopt(priority: 100, afterSeconds: 1.5);

        Assert.Equal((FenceState.Holder, Lease.Deadline(Config.Timing)), (node.State, node.Deadline));
        Assert.Equal(node.Deadline, Assert.Single(outputs.OfType<FenceOutput.SetGate>()).Deadline);
        Assert.Empty(outputs.OfType<FenceOutput.RemoveStale>());
        var renewal = Assert.Single(outputs.OfType<FenceOutput.Commit>());
        Assert.Equal((7L, 3L, Lease.Record.Version), (renewal.GuardRevision, renewal.GuardIncarnation, renewal.Record.Version));
    }

    [Theory]
    [InlineData(100, 4)]
    [InlineData(0, 0.1)]
    public void A_late_or_ineligible_node_closes_the_gate_and_removes_the_addresses_first(int priority, double afterSeconds)
    {
        var (node, outputs) = Adopt(priority, afterSeconds);

        Assert.NotEqual(FenceState.Holder, node.State);
        Assert.Equal([new FenceOutput.SetGate(TimeSpan.Zero), new FenceOutput.RemoveStale()], outputs.Take(2));
        Assert.Empty(outputs.OfType<FenceOutput.Permit>());
    }

    private static (FenceNode Node, IReadOnlyList<FenceOutput> Outputs) Adopt(int priority, double afterSeconds) =>
        FenceMachine.Step(FenceNode.Create(Config, priority), Lease.SentAt + TimeSpan.FromSeconds(afterSeconds),
            new FenceInput.Adopted(Lease));
}
