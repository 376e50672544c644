using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

internal sealed partial class ManagerStore
{
    /// <summary>
    /// Takes this machine's member out of the store while a majority can still agree to it: of two members, one that merely stopped would
    /// leave the other without a majority for ever.
    /// </summary>
    public async Task ResignAsync(CancellationToken cancel)
    {
        if (IsExternal || Etcd is not { } store)
            return;
        try
        {
            var members = await MembersAsync(store, cancel);
            if (members.FirstOrDefault(m => m.Member.Name == Place.Name) is { } self && IsSafeWithout(members, self.Member.ID))
                await RemoveMemberAsync(store, self, "its node is no longer a manager", cancel);
        }
        catch (Exception e) when (e is RegistryStoreException or HttpRequestException or IOException)
        {
            Log.PutOff(_logger, "leaving the etcd cluster", e.Reason());
        }
    }
}
