using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.UnitTests.Daemon.Api;

namespace OverlayNet.UnitTests.Daemon.Managers;

public sealed class RestorePlanTests
{
    [Theory]
    [InlineData(true, false)]
    [InlineData(false, false)]
    [InlineData(true, true)]
    public async Task A_peer_that_a_rollback_lost_returns_and_one_that_was_removed_does_not(bool isRemoved, bool byEarlierRelease)
    {
        await using var f = await ApiFixture.StartAsync();
        var rolledBack = await ExportAsync(incarnation: 2);
        var peer = new Peer { Id = "0123456789ab", Name = "dc2", Allow = "read", Slot = 1, SecretHash = "", Site = new("", [], [], []) };
        var json = JsonSerializer.SerializeToUtf8Bytes(peer, OverlayNetJson.Default.Peer);
        await f.Store.CommitAsync(new Transaction { Puts = [new Put(Kinds.Peer.Key(peer.Id), json)] });
        await Eventually.True(() => !f.Registry.Current.Peers.IsEmpty);
        var backup = await ExportAsync(incarnation: 1);
        await f.Registry.Peers.RemoveAsync("dc2");
        var stored = isRemoved && !byEarlierRelease ? await ExportAsync(incarnation: 2) : rolledBack;
        if (byEarlierRelease)
            backup = backup with { Header = backup.Header with { Trust = null } };

        var plan = new RestorePlan(backup, stored.Try(), stored, f.Registry.Current.Managers.Single(), DateTimeOffset.UtcNow);

        Assert.Equal(isRemoved, (backup with { Content = plan.Content }).Try().Peers.IsEmpty);

        async Task<BackupFile> ExportAsync(long incarnation) => BackupFile.Of(
            f.Store.Identity with { Incarnation = incarnation }, await f.Store.RangeAsync(""), "n1", true, DateTimeOffset.UtcNow);
    }

    [Theory]
    [InlineData(false, true, 2, 5, true)]
    [InlineData(false, true, 1, 20, false)]
    [InlineData(false, false, 2, 11, true)]
    [InlineData(false, false, 2, 10, false)]
    [InlineData(true, true, 2, 11, false)]
    [InlineData(true, true, 3, 1, true)]
    public void A_restore_belongs_on_the_manager_that_knows_most(bool hasMajority, bool serves, int generation, int revision, bool refused)
    {
        var other = new ManagersView { Node = "n2", Position = new(generation, revision), Serving = serves, HasData = true };

        var error = Record.Exception(() => NewerManager.RefuseRestore([other], new RegistryPosition(2, 10), hasMajority));

        Assert.Equal(refused, error is not null);
    }

    [Fact]
    public async Task A_manager_that_was_removed_cannot_restore()
    {
        await using var f = await ApiFixture.StartAsync();
        using var member = await f.JoinAsync("removed", 11);
        var (backup, self) = (await ExportAsync(), f.Registry.Current.Nodes[member.Membership.NodeId]);
        await f.Registry.Nodes.RemoveAsync(self.Id, force: true);
        var stored = await ExportAsync();

        var refusal = Assert.Throws<RegistryException>(() => new RestorePlan(backup, stored.Try(), stored, self, DateTimeOffset.UtcNow));

        Assert.Equal("node-removed", refusal.Error.Code);

        async Task<BackupFile> ExportAsync() =>
            BackupFile.Of(f.Store.Identity, await f.Store.RangeAsync(""), "n1", true, DateTimeOffset.UtcNow);
    }

    [Fact]
    public async Task After_a_rollback_the_revocations_of_both_the_backup_and_the_registry_hold()
    {
        await using var f = await ApiFixture.StartAsync();
        var time = new ManualTime();
        var secrets = new ClusterSecrets(f.Store, time);
        var revoked = await secrets.CreateTokenAsync(new() { Role = NodeRole.Manager });
        var snapshot = await ExportAsync();
        await secrets.RotateAsync(NodeRole.Manager);
        await secrets.RevokeTokenAsync(revoked.Id);
        var backup = await ExportAsync();
        await f.Store.CommitAsync(new Transaction { Puts = [snapshot.Content.Single(put => put.Key == Keys.Tokens)] });
        await secrets.RotateAsync(NodeRole.Worker);
        var created = await secrets.CreateTokenAsync(new() { Role = NodeRole.Worker });
        var stored = await ExportAsync();

        var plan = new RestorePlan(backup, stored.Try(), stored, f.Registry.Current.Managers.Single(), time.GetUtcNow());

        var tokens = (backup with { Content = plan.Content }).Tokens;
        Assert.Equal(backup.Tokens.Manager.Generation, tokens.Manager.Generation);
        Assert.Equal(stored.Tokens.Worker.Generation, tokens.Worker.Generation);
        Assert.Equal(created.Id, Assert.Single(tokens.Further!).Id);
        Assert.Contains("the backup has a newer manager token; the present one is revoked", plan.Changes);
        Assert.Contains($"token {revoked.Id} is revoked in the backup, and stops working", plan.Changes);

        async Task<BackupFile> ExportAsync()
        {
            time.Advance(TimeSpan.FromSeconds(1));
            return BackupFile.Of(f.Store.Identity, await f.Store.RangeAsync(""), "n1", confirmed: true, time.GetUtcNow());
        }
    }
}
