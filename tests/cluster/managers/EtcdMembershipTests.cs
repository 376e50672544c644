using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;
using OverlayNet.TestHarness;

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

    /// <summary>After a restore, the address of a member of the old cluster belongs to the new one.</summary>
    [Fact]
    public async Task A_member_of_another_cluster_confirms_nothing_and_does_not_list_the_members()
    {
        using var old = new EtcdProcesses(1);
        using var restored = new EtcdProcesses(1);
        Assert.Equal((0, 0), (old.Leader(), restored.Leader()));
        await (await EtcdStore.CreateAsync(old.Options(), new("cluster", 1), [])).DisposeAsync();
        await using var store = (await EtcdStore.OpenAsync(old.Options() with { Members = [old.Url(0), restored.Url(0)] }))!;
        Assert.Single(await EtcdMembers.ListAsync(store, CancellationToken.None));

        old.Kill(0);

        await Assert.ThrowsAnyAsync<RegistryStoreException>(() => EtcdMembers.ListAsync(store, CancellationToken.None));
        Wait.Until("the store is not confirmed", () => store.SinceConfirmed > TimeSpan.FromSeconds(4));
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
