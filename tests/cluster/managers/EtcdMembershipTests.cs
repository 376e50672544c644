using OverlayNet.ClusterTests.Harness;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>Membership changes against real etcd members.</summary>
public sealed class EtcdMembershipTests
{
    /// <summary>A demoted manager and the leader's manager both remove the demoted one's member.</summary>
    [Fact]
    public async Task Two_managers_that_remove_one_member_at_once_both_get_an_answer()
    {
        using var etcd = new EtcdProcesses(3);
        var leader = etcd.Leader();
        var (other, removed) = ((leader + 1) % 3, (leader + 2) % 3);
        await using var first = new EtcdClient(etcd.Options(leader));
        await using var second = new EtcdClient(etcd.Options(leader));
        var id = MemberId(first, etcd.Url(removed));
        // Both are connected before they propose.
        Assert.Equal(MemberId(first, etcd.Url(leader)), MemberId(second, etcd.Url(leader)));
        // etcd refuses to remove a connected member of a cluster that is younger than 5 seconds.
        etcd.Kill(removed);
        await Task.Delay(300);

        // Without a majority the first proposal stays pending, so Raft drops the second.
        etcd.Freeze(other);
        using var giveUp = new CancellationTokenSource(TimeSpan.FromSeconds(25));
        var removals = Task.WhenAll(
            EtcdMembership.RemoveAsync(first, id, giveUp.Token), EtcdMembership.RemoveAsync(second, id, giveUp.Token));
        await Task.Delay(300);
        etcd.Thaw(other);

        Assert.InRange((await removals).Count(hasRemoved => hasRemoved), 0, 1);
        var members = Commands.Run("etcdctl", "--endpoints", etcd.Url(leader).ToString().TrimEnd('/'), "member", "list").Succeeded();
        Assert.Equal(2, members.Text.Split('\n').Length);
    }

    private static ulong MemberId(EtcdClient client, Uri member)
    {
        Task<StatusResponse>? status = null;
        Wait.Until("the member answers", () =>
        {
            status = client.StatusAsync(member, CancellationToken.None);
            Task.WaitAny(status);
            return status.IsCompletedSuccessfully;
        });
        return status!.Result.Header.MemberId;
    }
}
