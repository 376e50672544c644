using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Registry;

/// <summary>Forgets freed addresses whose quarantine is long over, deletions of long ago, and orphaned reservations.</summary>
internal sealed partial class RegistrySweeper(RegistryCore core)
{
    private const int MaxForgotten = 200;
    private static readonly TimeSpan SweepPeriod = TimeSpan.FromSeconds(30);

    /// <summary>How long a deletion is remembered: longer than any request can be in flight.</summary>
    private static readonly TimeSpan KeepGone = TimeSpan.FromHours(1);

    public Loop Loop => Loop.Every("registry clean-up", SweepPeriod, SweepAsync);

    private async Task SweepAsync(CancellationToken stop)
    {
        try
        {
            await FreeOrphansAsync(core, stop);
            while ((await core.WriteAsync(ForgetFreed, stop)).Value == Draft.MaxChunk)
            {
            }
            while ((await core.WriteAsync(RemovedNames.ForgetOldest, stop)).Value == Draft.MaxChunk)
            {
            }
            while ((await core.WriteAsync(ForgetGone, stop)).Value == MaxForgotten)
            {
            }
        }
        catch (Exception e) when (e is RegistryException or OperationCanceledException)
        {
            Log.SweepPutOff(core.Logger, e.Reason());
        }
    }

    /// <summary>Frees the reservations and registrations of removed nodes and networks: too many for one transaction.</summary>
    public static async Task FreeOrphansAsync(RegistryCore core, CancellationToken cancel)
    {
        while ((await core.WriteAsync(FreeOrphans, cancel)).Value == Draft.MaxChunk)
        {
        }
    }

    private static int FreeOrphans(Draft draft)
    {
        var orphans = draft.Snapshot.Reservations.Values
            .Where(one => !draft.Snapshot.Nodes.ContainsKey(one.NodeId) || !draft.Snapshot.Networks.ContainsKey(one.NetworkId))
            .Take(Draft.MaxChunk).ToList();
        orphans.ForEach(draft.Unreserve);
        var instances = draft.Snapshot.Registrations.Values.Where(one => !draft.Snapshot.Nodes.ContainsKey(one.NodeId))
            .Take(Draft.MaxChunk - orphans.Count).ToList();
        instances.ForEach(one => draft.Release(Kinds.Registration.Key(one.Id)));
        return orphans.Count + instances.Count;
    }

    private static int ForgetGone(Draft draft)
    {
        var old = draft.State.Gone.Where(gone => draft.NowUnixMs - gone.Value > KeepGone.TotalMilliseconds).Select(gone => gone.Key)
            .Take(MaxForgotten).ToList();
        foreach (var key in old)
        {
            draft.GuardUnchanged(key);
            draft.Release(key);
        }
        return old.Count;
    }

    private int ForgetFreed(Draft draft)
    {
        var forgotten = 0;
        foreach (var (networkId, table) in draft.State.AddressTables)
        {
            foreach (var (address, entry) in table.Entries)
            {
                if (entry.Owner is not null || table.Pending.Contains(address)
                    || Math.Abs(draft.NowUnixMs - entry.FreedAtUnixMs) < core.Options.Quarantine.TotalMilliseconds)
                    continue;
                draft.Forget(networkId, address, entry);
                if (++forgotten == Draft.MaxChunk)
                    return forgotten;
            }
        }
        return forgotten;
    }

    private static partial class Log
    {
        [LoggerMessage(Level = LogLevel.Warning, Message = "Could not yet free the IP addresses of removed objects for reuse: {Error}")]
        public static partial void SweepPutOff(ILogger logger, string error);
    }
}
