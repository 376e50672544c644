using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

internal sealed partial class ManagerStore
{
    private static readonly TimeSpan ResignTimeout = TimeSpan.FromSeconds(15);

    /// <summary>
    /// Takes this machine's member out of the store while a majority can still agree to it: of two members, one that merely stopped would
    /// leave the other without a majority for ever.
    /// </summary>
    public async Task ResignAsync(CancellationToken cancel)
    {
        if (IsExternal || Etcd is not { } store)
            return;
        var started = _time.GetTimestamp();
        try
        {
            while ((await MembersAsync(store, cancel)) is var members
                && members.FirstOrDefault(m => m.Member.Name == Place.Name) is { } self && IsSafeWithout(members, self.Member.ID))
            {
                try
                {
                    await RemoveMemberAsync(store, self, "its node is no longer a manager", cancel);
                    return;
                }
                catch (GrpcException e) when (e.IsTransient && _time.GetElapsedTime(started) < ResignTimeout)
                {
                    // etcd refuses a removal until the members have been connected for 5 seconds.
                    await Task.Delay(Pause, _time, cancel);
                }
            }
        }
        catch (Exception e) when (e is RegistryStoreException or HttpRequestException or IOException)
        {
            Log.PutOff(_logger, "leaving the etcd cluster", e.Reason());
        }
    }
}
