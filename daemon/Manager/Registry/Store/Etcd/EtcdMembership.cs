using OverlayNet.Daemon.Registry.Store.Etcd.Wire;

namespace OverlayNet.Daemon.Registry.Store.Etcd;

/// <summary>Changes the set of etcd members.</summary>
internal static class EtcdMembership
{
    /// <summary>
    /// The timeout of one attempt. Raft drops a membership change that is proposed while another is pending or while the leader changes,
    /// and etcd then leaves the call unanswered. A short attempt that is repeated ends sooner than a long one.
    /// </summary>
    public static readonly TimeSpan AttemptTimeout = TimeSpan.FromSeconds(3);

    /// <returns>False if it was already removed: by another manager, or by an attempt whose answer was lost.</returns>
    /// <exception cref="GrpcException">etcd refused, or no member answered.</exception>
    public static async Task<bool> RemoveAsync(EtcdClient client, ulong memberId, CancellationToken cancel)
    {
        try
        {
            await client.ReadAsync(EtcdMethods.MemberRemove, new MemberRemoveRequest { ID = memberId }, MemberRemoveResponse.Parser, cancel,
                AttemptTimeout);
            return true;
        }
        catch (GrpcException e) when (e.Code == GrpcCode.NotFound)
        {
            return false;
        }
    }
}
