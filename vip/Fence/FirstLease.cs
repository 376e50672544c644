using OverlayNet.Kernel;

namespace OverlayNet.Vip.Fence;

/// <summary>The lease that a plain VRRP master acquires before it has a fence, so that it can keep its addresses.</summary>
/// <param name="SentAt">Boot time before the commit was sent, from which the lease counts.</param>
public sealed record FirstLease(LeaseRecord Record, long Revision, TimeSpan SentAt)
{
    /// <returns>Null: the lease was not written, or another node has had it.</returns>
    /// <exception cref="Exception">Whatever the store throws: the outcome is unknown.</exception>
    public static async Task<FirstLease?> AcquireAsync(FenceConfig config, int priority, ILeaseStore store, CancellationToken cancel)
    {
        var (before, revision, incarnation) = await store.ReadAsync(config.VipSet, cancel);
        // This node's own record is from an attempt whose answer was lost.
        if (before is not null && before.Holder != config.Node)
            return null;
        var record = config.Record(new LeaseVersion(incarnation, (before?.Version.Epoch ?? 0) + 1), priority);
        var sentAt = BootClock.Now;
        var written = await store.CommitAsync(config.VipSet, record, revision, incarnation, cancel);
        return written.Outcome == CommitOutcome.Committed ? new FirstLease(record, written.Revision, sentAt) : null;
    }

    /// <summary>When the right to the addresses ends unless the lease is renewed.</summary>
    public TimeSpan Deadline(FenceTiming timing) => SentAt + timing.HolderTime(Record.Ttl);
}
