using System.Text;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.UnitTests.Daemon.Api;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Managers;

/// <summary>A restore undoes no revocation and loses no member, however the backup's revision compares with the registry's.</summary>
public sealed class RevocationTests : IAsyncLifetime
{
    private const string PeerId = "0123456789ab";

    private ApiFixture _first = null!;
    private SqliteStore _store = null!;
    private ClusterRegistry _registry = null!;
    private IReadOnlyList<string> _changes = [];

    /// <summary>Whether the backup has the higher revision, and whether a rollback that nobody has noticed lies between the two.</summary>
    public static TheoryData<bool, bool> Histories => new() { { false, false }, { false, true }, { true, true } };

    public async ValueTask InitializeAsync()
    {
        _first = await ApiFixture.StartAsync();
        (_store, _registry) = (_first.Store, _first.Registry);
        await _registry.History.BeginTimelineAsync(default);
        await _registry.Nodes.RegisterAsync(RegistryFixture.Node(2));
        await _registry.Nodes.RegisterAsync(RegistryFixture.Node(3) with { Role = NodeRole.Manager });
        await _registry.Networks.CreateAsync(new() { Name = "net" });
        await AddPeerAsync("first", "manage");
        await _registry.Services.CreateAsync(new() { Name = "web", Network = "net", Export = "dc2" });
        await WriteAsync(new Put(Keys.PeerTokenPrefix + "hash", "{}"u8.ToArray()));
    }

    public async ValueTask DisposeAsync()
    {
        if (_store != _first.Store)
        {
            await _registry.DisposeAsync();
            await _store.DisposeAsync();
        }
        await _first.DisposeAsync();
    }

    [Theory]
    [MemberData(nameof(Histories))]
    public async Task Removals_demotions_and_used_tokens_stay_in_force(bool isBackupNewer, bool rollsBack)
    {
        var backup = await BackUpAsync(isBackupNewer, rollsBack);
        await _registry.Nodes.RemoveAsync("n2", force: true);
        await _registry.Nodes.SetRoleAsync("n3", NodeRole.Worker);
        await _registry.Peers.RemoveAsync("dc2");
        await _store.CommitAsync(new Transaction { Deletes = [Keys.PeerTokenPrefix + "hash"] });

        var restored = await RestoreAsync(backup, isBackupNewer);

        var registry = restored.Try();
        Assert.Equal(["manager Manager", "n3 Worker"], registry.Nodes.Values.Select(node => $"{node.Name} {node.Role}").Order());
        Assert.Empty(registry.Peers);
        Assert.Null(Assert.Single(registry.Services.Values).Peering);
        Assert.DoesNotContain(restored.Content, put => put.Key.StartsWith("peer-", StringComparison.Ordinal));
        Assert.Contains("node n2 was removed after the backup, and stays removed", _changes);
    }

    [Theory]
    [MemberData(nameof(Histories))]
    public async Task A_peer_that_was_added_again_keeps_its_new_secret_and_access(bool isBackupNewer, bool rollsBack)
    {
        var backup = await BackUpAsync(isBackupNewer, rollsBack);
        await _registry.Peers.RemoveAsync("dc2");
        await AddPeerAsync("second", "none");

        var restored = await RestoreAsync(backup, isBackupNewer);

        Assert.Equal("none", restored.Try().Peers[PeerId].Allow);
        Assert.Equal("second", Encoding.ASCII.GetString(restored.Content.Single(put => put.Key == Keys.PeerSecret(PeerId)).Value.Span));
        Assert.Null(Assert.Single(restored.Try().Services.Values).Peering);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_peering_that_a_rollback_brought_back_yields_to_its_successor_in_the_backup(bool isBackupNewer)
    {
        var backup = await BackUpAsync(isBackupNewer, rollsBack: true, async () =>
        {
            await _registry.Peers.RemoveAsync("dc2");
            await AddPeerAsync("second", "none");
        });

        var restored = await RestoreAsync(backup, isBackupNewer);

        Assert.Equal(("none", "second"), (restored.Try().Peers[PeerId].Allow, restored.Try().Peers[PeerId].SecretHash));
        Assert.Equal("second", Encoding.ASCII.GetString(restored.Content.Single(put => put.Key == Keys.PeerSecret(PeerId)).Value.Span));
        Assert.Contains("peer dc2 gets its newer secret and the access level 'none' from the backup", _changes);
    }

    [Theory]
    [MemberData(nameof(Histories))]
    public async Task A_service_that_was_created_again_without_its_export_is_not_exported(bool isBackupNewer, bool rollsBack)
    {
        var backup = await BackUpAsync(isBackupNewer, rollsBack);
        await _registry.Services.RemoveAsync("web", null, force: true);
        await _registry.Services.CreateAsync(new() { Name = "web", Network = "net" });

        var restored = await RestoreAsync(backup, isBackupNewer);

        Assert.Null(Assert.Single(restored.Try().Services.Values).Peering);
        Assert.Contains("the export of service web to dc2 was withdrawn, and stays withdrawn", _changes);
    }

    [Fact]
    public async Task A_removed_service_returns_with_an_export_that_was_withdrawn_only_for_a_while()
    {
        await _registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { Export = "" });
        await _registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { Export = "dc2" });
        var backup = await ExportAsync();
        await _registry.Services.RemoveAsync("web", null, force: true);

        var restored = await RestoreAsync(backup, isBackupNewer: false);

        Assert.Equal(["dc2"], Assert.Single(restored.Try().Services.Values).Peering!.ExportedTo);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Nodes_that_joined_on_either_side_of_a_rollback_are_kept(bool isBackupNewer)
    {
        var backup = await BackUpAsync(isBackupNewer, rollsBack: true, async () =>
        {
            await _registry.Nodes.RegisterAsync(RegistryFixture.Node(4));
            await AddPeerAsync("other", "none", id: "ba9876543210", name: "dc3");
        });
        await _registry.Nodes.RegisterAsync(RegistryFixture.Node(5));

        var restored = (await RestoreAsync(backup, isBackupNewer)).ToState();

        Assert.Equal(!isBackupNewer, restored.Snapshot.Nodes[RegistryFixture.Node(4).Id].Unadmitted);
        Assert.False(restored.Snapshot.Nodes[RegistryFixture.Node(5).Id].Unadmitted);
        Assert.Equal(2, restored.Snapshot.Peers.Count);
        Assert.True(restored.Recovery.IsBehind(_registry.Current.Position));
    }

    [Fact]
    public async Task A_rollback_that_restarts_no_manager_removes_no_node_either()
    {
        await _registry.Nodes.RegisterAsync(RegistryFixture.Node(4));
        var backup = await ExportAsync();
        await _store.CommitAsync(new Transaction { Deletes = [Kinds.Node.Key(RegistryFixture.Node(4).Id)] });

        var restored = await RestoreAsync(backup, isBackupNewer: false);

        Assert.True(restored.Try().Nodes[RegistryFixture.Node(4).Id].Unadmitted);
    }

    [Fact]
    public async Task A_lagging_manager_takes_the_members_and_roles_of_a_newer_backup()
    {
        var backup = await BackUpAsync(isBackupNewer: true, rollsBack: true, async () =>
        {
            await _registry.Nodes.RemoveAsync("n3", force: true);
            await _registry.Nodes.SetRoleAsync("n2", NodeRole.Manager);
        });

        var restored = await RestoreAsync(backup, isBackupNewer: true);

        Assert.Equal(["manager Manager", "n2 Manager"], restored.Try().Nodes.Values.Select(node => $"{node.Name} {node.Role}").Order());
        Assert.Equal(["node n2 is promoted again", "node n3 was removed before the backup was taken, and is removed again"],
            _changes.Order());
    }

    /// <param name="lost">Changes between the disk snapshot and the backup.</param>
    private async Task<BackupFile> BackUpAsync(bool isBackupNewer, bool rollsBack, Func<Task>? lost = null)
    {
        var disk = Directory.CreateDirectory(_first.Directory.File("disk")).FullName;
        foreach (var file in Directory.GetFiles(_first.Directory.Path, "registry.db*").Where(file => !file.Contains("-shm")))
            File.Copy(file, Path.Combine(disk, Path.GetFileName(file)));
        await (lost?.Invoke() ?? Task.CompletedTask);
        await PassRevisionsAsync(isBackupNewer ? 30 : 1);
        var backup = await ExportAsync();
        if (!rollsBack)
            return backup;
        _store = SqliteStore.Open(new SqliteStoreOptions { Path = Path.Combine(disk, "registry.db") });
        _registry = await ClusterRegistry.StartAsync(_store, new ClusterRegistryOptions());
        await _registry.History.BeginTimelineAsync(default);
        await PassRevisionsAsync(isBackupNewer ? 0 : 10);
        return backup;
    }

    private async Task<BackupFile> RestoreAsync(BackupFile backup, bool isBackupNewer)
    {
        var stored = await ExportAsync();
        Assert.Equal(isBackupNewer, backup.Header.Revision > stored.Header.Revision);
        var present = stored.Try();
        var plan = new RestorePlan(backup, present, stored, present.Nodes[_first.Identity.Membership.NodeId], DateTimeOffset.UtcNow);
        _changes = plan.Changes;
        return backup with { Content = plan.Content };
    }

    private async Task<BackupFile> ExportAsync() =>
        BackupFile.Of(_store.Identity, await _store.RangeAsync(""), "manager", confirmed: true, DateTimeOffset.UtcNow);

    private async Task PassRevisionsAsync(int count)
    {
        for (var i = 0; i < count; i++)
            await WriteAsync(new Put(Keys.Trace, "-"u8.ToArray()));
    }

    private Task AddPeerAsync(string secret, string allow, string id = PeerId, string name = "dc2") => WriteAsync(
        new Put(Keys.PeerSecret(id), Encoding.ASCII.GetBytes(secret)),
        new Put(Kinds.Peer.Key(id), JsonSerializer.SerializeToUtf8Bytes(
            new Peer { Id = id, Name = name, Allow = allow, Slot = name[^1] - '0', SecretHash = secret, Site = new("", [], [], []) },
            OverlayNetJson.Default.Peer)));

    private async Task WriteAsync(params Put[] puts)
    {
        var result = await _store.CommitAsync(new Transaction { Puts = puts });
        await Eventually.True(() => _registry.Current.Revision >= result.Revision);
    }
}
