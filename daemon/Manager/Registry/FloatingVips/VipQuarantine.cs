using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Registry;

/// <summary>Waits until a released floating address can be given to another floating VIP.</summary>
internal sealed class VipQuarantine(RegistryCore core)
{
    public const string ErrorCode = "address-rests";

    /// <summary>Enough for every floating VIP except one with <see cref="StoreLoss.HoldAll"/>.</summary>
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(30);

    /// <summary>Waits out the quarantine that caused a refusal. A copy of the registry ends the quarantine at once.</summary>
    /// <returns>The seconds that it takes. Null: the refusal has another cause, or the wait would be too long.</returns>
    public async Task<int?> WaitAsync(ErrorBody refusal, CancellationToken cancel)
    {
        if (refusal.Code != ErrorCode)
            return null;
        var address = IPAddress.Parse(refusal.Value!);
        var left = core.DryRun(draft =>
        {
            var (_, until) = draft.State.VipAddresses[address];
            return TimeSpan.FromMilliseconds(Math.Max(1, until - draft.NowUnixMs));
        });
        if (left > MaxWait)
            return null;
        if (core.Replica.IsCopy)
            core.Replica.Simulate(new Transaction { Deletes = [Keys.VipAddress(address)] });
        else
            await Task.Delay(left, core.Time, cancel);
        return (int)Math.Ceiling(left.TotalSeconds);
    }
}
