using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Api;

namespace OverlayNet.UnitTests.Daemon.Managers;

public sealed class RestoredCatalogTokenTests
{
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public async Task A_restore_keeps_the_newer_tokens_and_revocations_whichever_side_has_them(bool isBackupNewer, bool isNodesCopy)
    {
        await using var f = await ApiFixture.StartAsync();
        await CreateAsync("kept");
        await CreateAsync("revoked");
        var older = await ExportAsync();
        await f.Registry.CatalogTokens.RevokeAsync("revoked", "test", CancellationToken.None);
        await CreateAsync("later");
        var newer = isNodesCopy ? CachedCopy.ToBackup(f.Registry.Current, older, "n2", DateTimeOffset.UtcNow, []) : await ExportAsync();
        var (backup, stored) = isBackupNewer ? (newer, older) : (older, newer);

        var plan = new RestorePlan(backup, stored.Try(), stored, f.Registry.Current.Managers.Single(), DateTimeOffset.UtcNow, isNodesCopy);

        Assert.Equal(["kept", "later"], (backup with { Content = plan.Content }).Try().ValidCatalogTokens.Select(one => one.Name).Order());
        Assert.Contains("catalog token revoked was revoked, and stays revoked", plan.Changes);
        var difference = ClusterConfiguration.Compare(older.Try(), newer.Try());
        Assert.Equal(["catalog token revoked", "catalog token later"], difference.OnlyInFirst.Concat(difference.OnlyInSecond));

        Task CreateAsync(string name) => f.Registry.CatalogTokens.CreateAsync(new() { Name = name }, "test", CancellationToken.None);

        async Task<BackupFile> ExportAsync() =>
            BackupFile.Of(f.Store.Identity, await f.Store.RangeAsync(""), "n1", true, DateTimeOffset.UtcNow);
    }

    [Fact]
    public void A_restore_on_a_new_host_says_that_it_knows_no_revocations() => Assert.Contains(
        "catalog token proxy is valid, even if it was revoked after the backup",
        RestoreChanges.OfNewHost(Snapshot.From(Snapshot.Empty.ToContract() with
        {
            CatalogTokens = [new CatalogToken { Id = "t", Name = "proxy", SecretHash = "" }],
        })));
}
