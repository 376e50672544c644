using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Managers;

public sealed class StoreArchiveTests
{
    [Fact]
    public async Task Status_names_a_backup_for_a_week()
    {
        await using var f = await RegistryFixture.StartAsync();
        await f.NetworkAsync("kept");
        var archive = Archive(f);
        Assert.Empty(archive.Parts());

        var path = archive.Save("leave", await ReadAsync(f));

        Assert.Equal("kept", Assert.Single(RegistryRecovery.LoadBackup(path).Registry.Networks.Values).Name);
        File.SetLastWriteTimeUtc(path, f.Time.GetUtcNow().UtcDateTime.AddDays(-6));
        Assert.Contains(path, Assert.Single(archive.Parts()).Detail);
        File.SetLastWriteTimeUtc(path, f.Time.GetUtcNow().UtcDateTime.AddDays(-8));
        Assert.Empty(archive.Parts());
    }

    [Fact]
    public async Task A_backup_that_cannot_be_read_restored_or_written_does_not_count()
    {
        await using var f = await RegistryFixture.StartAsync();
        var (archive, backup) = (Archive(f), await ReadAsync(f));

        Assert.False(await archive.TrySaveAsync("rebuild", () => throw new RegistryStoreException("damaged")));
        Assert.False(await archive.TrySaveAsync("rebuild",
            () => Task.FromResult(backup with { Content = [.. backup.Content, new Put("node/x", "{"u8.ToArray())] })));
        File.WriteAllText(f.Directory.File("backups"), "no directory");
        Assert.False(await archive.TrySaveAsync("rebuild", () => Task.FromResult(backup)));

        Assert.Empty(archive.Parts());
    }

    [Fact]
    public async Task Kept_files_never_replace_earlier_ones()
    {
        await using var f = await RegistryFixture.StartAsync();
        var archive = Archive(f);
        for (var i = 0; i < 4; i++)
        {
            Directory.CreateDirectory(f.Directory.File("etcd-1"));
            archive.KeepFiles("etcd-*");
            f.Time.Advance(TimeSpan.FromSeconds(1));
        }

        var kept = Directory.GetDirectories(f.Directory.File("previous-stores"), "etcd-1", SearchOption.AllDirectories);
        Assert.Equal(4, kept.Length);
        Assert.Contains(Path.GetDirectoryName(kept.Max())!, Assert.Single(archive.Parts()).Detail);
    }

    private static StoreArchive Archive(RegistryFixture f) => new(f.Directory.Path, f.Time, NullLogger.Instance);

    private static async Task<BackupFile> ReadAsync(RegistryFixture f) =>
        BackupFile.Of(f.Store.Identity, await f.Store.RangeAsync(""), "n1", confirmed: true, DateTimeOffset.UnixEpoch);
}
