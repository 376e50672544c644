using System.Text.Json;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.UnitTests.Promises;

/// <summary>The common tests, and those of the files and keys that 10d5ecc1 was the first to store.</summary>
public sealed class Release10d5ecc1DataTests() : ReleasedDataTests(Releases.Of10d5ecc1)
{
    protected override string[] JournalAddresses => ["192.0.2.100/24", "2001:db8:2::101/64"];

    protected override string[] WithoutLease => [IdOf("vip", "plain")];

    [Theory]
    [InlineData("service", "web", "198.51.100.0/24", "198.51.101.0/24", "allowFrom/0")]
    [InlineData("service", "db", "\"allPorts\":true", "\"allPorts\":false", "allPorts")]
    [InlineData("vip", "front", "/bin/true", "/bin/false", "onTakeover")]
    public async Task A_changed_value_in_the_database_is_noticed(string kind, string name, string text, string replacement, string field) =>
        Assert.StartsWith($"{kind} {IdOf(kind, name)}/{field}: ",
            Assert.Single(await DifferencesAfterChange($"{kind}/{IdOf(kind, name)}", text, replacement)), StringComparison.Ordinal);

    [Fact]
    public async Task The_database_and_a_snapshot_have_every_reservation_health_record_and_registration()
    {
        await using var store = Open("manager/registry.db");

        Assert.All(["reservation", "health", "registration"], kind => Assert.NotEmpty(Data.Expected["cached"]![kind]!.AsObject()));
        Assert.Equal([], Data.Differences("cached", await StoredObjects.Of(store, Data)));
        Assert.Equal([], Data.Differences("cached", StoredObjects.Of(SnapshotOf("worker"), Data)));
    }

    [Fact]
    public async Task A_workers_snapshot_is_on_its_managers_timeline()
    {
        await using var store = Open("manager/registry.db");
        var snapshot = SnapshotOf("worker").ToContract();

        var timelines = Timelines.Of(store.Identity, await store.RangeAsync(Keys.TimelinePrefix));

        Assert.NotEqual("", timelines.At(snapshot.Revision).Id);
        Assert.False(timelines.Excludes(snapshot.Revision, snapshot.History!));
        Assert.True(timelines.Excludes(snapshot.Revision, $"other{snapshot.History}"));
    }

    [Fact]
    public void The_reserve_knows_the_stopped_container_and_its_reserved_addresses()
    {
        var record = AddressReserve.FileIn(Data.File("worker"), TimeProvider.System).Read()!;

        var claim = Assert.Single(record.Claims, one => one.StoppedAtUnixMs is not null);
        Assert.Equal("job1", claim.Name);
        var reserved = SnapshotOf("worker").Reservations.Values.Select(one => one.Address).ToList();
        Assert.All([claim.Address4!, claim.Address6!], address => Assert.Contains(address, reserved));
    }

    [Fact]
    public void The_journal_has_the_restart_and_the_removal_that_no_manager_has_seen()
    {
        var edits = new JournalFiles(Data.File("offline"), TimeProvider.System).Read();

        Assert.True(edits[IdOf("endpoint", "job2")].IsRemoval);
        var restarted = Assert.Single(edits.Values, edit => edit.IsCreation).Endpoint!;
        var found = new JsonObject { [restarted.Id] = JsonSerializer.SerializeToNode(restarted, OverlayNetJson.Default.Endpoint) };
        Assert.Equal([], Data.Differences("offline", new JsonObject { ["endpoint"] = found }));
    }

    [Fact]
    public void A_witness_knows_its_role_its_store_and_the_managers()
    {
        using var identity = NodeIdentity.Load(Data.File("witness"))!;
        var store = StoreRecord.Load(Data.File("witness"))!;

        Assert.True(SnapshotOf("witness").Nodes[identity.Membership.NodeId].Witness);
        Assert.Equal("existing", store.InitialState);
        Assert.Contains("192.0.2.5:7380", store.InitialCluster, StringComparison.Ordinal);
        Assert.Contains("192.0.2.3:7373", AddressBook.Load(Data.File("witness"))!.Managers);
    }

    [Fact]
    public async Task Removed_nodes_and_peers_are_remembered()
    {
        await using var store = Open("manager/registry.db");
        var removed = Assert.Single((await store.RangeAsync(Keys.RemovedPeerPrefix)).Items);
        var state = SnapshotOf("worker").ToContract();
        var back = Snapshot.From(state with { Peers = [state.Peers![0] with { SecretHash = removed.Key.Split('/')[^1] }] });

        Assert.Single((await store.RangeAsync(Keys.RemovedNodePrefix)).Items);
        Assert.Single(new RemovedPeers(Data.File("worker")).BackIn(Snapshot.From(state with { Peers = null }), back));
    }

    private Snapshot SnapshotOf(string state) => new SnapshotFile(Data.File(state)).Load()!;

    private string IdOf(string kind, string name) =>
        Data.Expected["manager"]![kind]!.AsObject().Single(one => (string?)one.Value!["name"] == name).Key;
}
