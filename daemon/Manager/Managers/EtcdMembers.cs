using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;

namespace OverlayNet.Daemon.Managers;

/// <param name="Status">Null: it does not answer, or its address now belongs to another etcd cluster.</param>
internal sealed record MemberState(Member Member, StatusResponse? Status)
{
    public bool Reachable => Status is { Leader: not 0 };

    public bool Votes => !Member.IsLearner;

    public string Peer => Member.PeerURLs.FirstOrDefault() ?? "";
}

/// <summary>Lists the members of the managers' etcd, and removes them without losing its quorum.</summary>
internal static class EtcdMembers
{
    /// <summary>The members with what each says; asked all at once.</summary>
    /// <exception cref="RegistryStoreException">No member answers.</exception>
    public static async Task<IReadOnlyList<MemberState>> ListAsync(EtcdStore store, CancellationToken cancel)
    {
        var client = store.Client;
        var list = await client.ReadAsync(EtcdMethods.MemberList, new MemberListRequest(), MemberListResponse.Parser, cancel,
            needsLeader: false);
        store.ThrowIfOther(list.Header);
        return await Task.WhenAll(list.Members.Select(async member =>
        {
            if (member.ClientURLs.Count == 0)
                return new MemberState(member, null);
            try
            {
                var status = await client.StatusAsync(new Uri(member.ClientURLs[0]), cancel);
                return new MemberState(member, status.Header.ClusterId == store.EtcdClusterId ? status : null);
            }
            catch (GrpcException)
            {
                return new MemberState(member, null);
            }
        }));
    }

    /// <summary>Whether the voters that answer are still a majority without a member.</summary>
    public static bool IsSafeWithout(IReadOnlyList<MemberState> members, ulong id)
    {
        var left = members.Where(m => m.Votes && m.Member.ID != id).ToList();
        return left.Count(m => m.Reachable) * 2 > left.Count;
    }

    /// <summary>
    /// Removes a member, after moving the leadership away from it. A leader that removed itself could stop before the others learn
    /// that the removal was committed, and they would then wait for its vote forever.
    /// </summary>
    /// <param name="members">For which <see cref="IsSafeWithout"/> holds.</param>
    /// <inheritdoc cref="EtcdMembership.RemoveAsync"/>
    public static async Task<bool> RemoveAsync(EtcdStore store, IReadOnlyList<MemberState> members, MemberState member,
        CancellationToken cancel)
    {
        if (member.Status?.Leader == member.Member.ID)
        {
            var successor = members.Where(m => m is { Reachable: true, Votes: true } && m != member).MaxBy(m => m.Status!.RaftIndex)!;
            await store.Client.Channel(new Uri(member.Member.ClientURLs[0])).CallAsync(EtcdMethods.MoveLeader,
                new MoveLeaderRequest { TargetID = successor.Member.ID }, MoveLeaderResponse.Parser, EtcdMembership.AttemptTimeout, cancel);
        }
        return await EtcdMembership.RemoveAsync(store.Client, member.Member.ID, cancel);
    }

    /// <summary>Removes members one at a time, each only if the others keep a quorum without it.</summary>
    /// <returns>False: some are left, and the caller should try again.</returns>
    public static async Task<bool> TryRemoveAllAsync(EtcdStore store, Func<Member, bool> isLeaving, CancellationToken cancel)
    {
        try
        {
            var members = await ListAsync(store, cancel);
            // The removal of a dead member never costs the quorum, and may allow the next one.
            var leaving = members.Where(member => isLeaving(member.Member)).OrderBy(member => member.Reachable).ToList();
            foreach (var member in leaving)
            {
                if (!IsSafeWithout(members, member.Member.ID))
                    return false;
                await RemoveAsync(store, members, member, cancel);
                members = [.. members.Except([member])];
            }
            return true;
        }
        catch (Exception e) when (e is RegistryStoreException or ObjectDisposedException)
        {
            return false;
        }
    }
}
