using System.Text;
using Microsoft.Data.Sqlite;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.TestHarness.Compatibility;
using OverlayNet.Vip.Fence;

namespace OverlayNet.UnitTests.Promises;

/// <summary>Everything that a release's daemons stored opens whole: each file by what reads it, each object compared with what was shown
/// of it then. Each release has a subclass.</summary>
public abstract class ReleasedDataTests(string release) : IDisposable
{
    private protected ReleasedData Data { get; } = new(release);

    /// <summary>The floating addresses in the worker's journal.</summary>
    protected abstract string[] JournalAddresses { get; }

    /// <summary>The ids of the VIPs in the worker's journal that had no lease: those in plain VRRP mode.</summary>
    protected virtual string[] WithoutLease => [];

    public void Dispose()
    {
        Data.Dispose();
        GC.SuppressFinalize(this);
    }

    [Fact]
    public async Task A_managersDatabase_has_every_object_and_stays_readable_for_the_released_daemon()
    {
        await using (var store = Open("manager/registry.db"))
            Assert.Equal([], Data.Differences("manager", await StoredObjects.Of(store, Data)));

        using var connection = new SqliteConnection($"Data Source={Data.File("manager/registry.db")};Mode=ReadOnly;Pooling=False");
        connection.Open();
        using var command = connection.CreateCommand();
        command.CommandText = "PRAGMA user_version";
        Assert.Equal(2L, command.ExecuteScalar());
    }

    [Theory]
    [InlineData("sqlite")]
    [InlineData("etcd")]
    public async Task A_backup_restores_every_object(string engine)
    {
        var backup = BackupFile.Load(Data.File($"{engine}.backup"));
        var options = new SqliteStoreOptions { Path = Data.File("restored.db"), Time = new ManualTime(Data.StoredAt) };
        await using var store = await SqliteStore.CreateAsync(
            options, new StoreIdentity(backup.Header.ClusterId, backup.Header.Incarnation), backup.Content);

        Assert.Equal([], Data.Differences(Data.StateOfBackup(engine), await StoredObjects.Of(store, Data)));
    }

    [Fact]
    public void A_backup_with_one_changed_character_is_refused()
    {
        Data.Replace("sqlite.backup", "\"alloc-vni\"", "\"alloc-vnj\"");

        var refused = Assert.Throws<InvalidDataException>(() => BackupFile.Load(Data.File("sqlite.backup")));

        Assert.Contains("checksum", refused.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("manager")]
    [InlineData("worker")]
    public void A_nodes_copy_of_the_registry_has_every_object(string node) => Assert.Equal([], SnapshotDifferences(node));

    [Theory]
    [InlineData("manager", "node1", NodeRole.Manager, "192.0.2.1")]
    [InlineData("worker", "node2", NodeRole.Worker, "192.0.2.2")]
    public void An_identity_is_the_nodes(string state, string name, NodeRole role, string address)
    {
        using var identity = NodeIdentity.Load(Data.File(state))!;

        var member = identity.Membership;
        Assert.Equal((name, role, address, 7373, "dc1", "overlay.internal"),
            (member.NodeName, member.Role, member.Address.ToString(), member.ApiPort, member.Dc, member.ClusterDomain));
        Assert.Equal(["192.0.2.1:7373"], member.Managers);
        Assert.True(identity.Certificate.HasPrivateKey);
        Assert.NotEqual("", identity.Issuer);
    }

    [Fact]
    public void A_workers_journal_knows_what_is_in_the_kernel_and_which_epochs_were_seen()
    {
        var journal = new VipJournal(Data.File("worker"));

        Assert.Equal(JournalAddresses, journal.Entries.SelectMany(entry => entry.Addresses["eth0"]));
        Assert.All(journal.Entries.Where(entry => !WithoutLease.Contains(entry.Set)),
            entry => Assert.Equal(new LeaseVersion(1, 1), journal.Seen(entry.Set)));
    }

    [Theory]
    [InlineData(EventLog.FileName)]
    [InlineData(EventLog.AuditFileName)]
    public void Events_are_kept_and_numbered_on(string file)
    {
        var lines = File.ReadAllLines(Data.File($"manager/{file}")).Length;
        using var log = EventLog.Open(Data.File("manager"), "node1", fileName: file);

        var next = log.Append("daemon", "start", "node1");

        Assert.Equal(lines, log.Since(0).Count(entry => entry.Sequence < next.Sequence));
    }

    [Fact]
    public void A_configuration_is_taken_as_it_is()
    {
        var file = Data.File("config.yaml");
        File.WriteAllText(file, File.ReadAllText(file).Replace("@DIR@", "/srv", StringComparison.Ordinal));

        var options = ConfigurationLoader.Load(["--config", file], new Dictionary<string, string>());

        Assert.Equal(("node1", 7373, 4789, TimeSpan.FromDays(7300)),
            (options.NodeName, options.ApiPort, options.VxlanPort, options.CertificateLife));
        Assert.Equal(["192.0.2.9:53", "192.0.2.10:5353"], options.Upstreams.Select(upstream => upstream.ToString()));
    }

    protected List<string> SnapshotDifferences(string node) =>
        [.. Data.Differences("manager", StoredObjects.Of(new SnapshotFile(Data.File(node)).Load()!, Data), ReleasedData.ManagersOnly)];

    /// <summary>Replaces a text in one value of the manager's database, then compares all objects.</summary>
    protected async Task<List<string>> DifferencesAfterChange(string key, string text, string replacement)
    {
        await using var store = Open("manager/registry.db");
        var stored = Encoding.UTF8.GetString((await store.RangeAsync(key)).Items[0].Value.Span);
        await store.CommitAsync(
            new Transaction { Puts = [new Put(key, Encoding.UTF8.GetBytes(stored.Replace(text, replacement, StringComparison.Ordinal)))] });
        return [.. Data.Differences("manager", await StoredObjects.Of(store, Data))];
    }

    private protected SqliteStore Open(string name) =>
        SqliteStore.Open(new SqliteStoreOptions { Path = Data.File(name), Time = new ManualTime(Data.StoredAt) });
}
