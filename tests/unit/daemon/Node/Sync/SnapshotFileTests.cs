using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Sync;

public sealed class SnapshotFileTests
{
    [Fact]
    public void Each_save_has_what_came_changed_and_went_since_the_one_before()
    {
        using var directory = new TempDirectory();
        var file = new SnapshotFile(directory.Path);
        var snapshot = With([Own(NodeA, 2), Endpoint("e1", NodeA, 11)]);
        RegistryChange[][] revisions =
        [
            [],
            [new() { Endpoint = Endpoint("e1", NodeA, 11) with { Weight = 7 } }],
            [new() { DeletedKind = "endpoint", DeletedId = "e1" }, new() { Endpoint = Endpoint("e2", NodeB, 12) }],
            [new() { Service = snapshot.Services.Values.First() with { DrainSeconds = 3 } }],
        ];
        foreach (var changes in revisions)
        {
            snapshot = snapshot.Apply(new WatchMessage { Revision = snapshot.Revision + 1, Changes = changes });

            file.Save(snapshot);

            Assert.Equal(Text(snapshot), Text(new SnapshotFile(directory.Path).Load()!));
        }
    }

    [Fact]
    public void A_snapshot_is_spilled_when_the_state_directory_denies_access()
    {
        using var state = new TempDirectory();
        using var run = new TempDirectory();
        var file = new SnapshotFile(state.Path, spillPath: Path.Combine(run.Path, "spilled.json"));
        var saved = With([Own(NodeA, 2)]);
        file.Save(saved);
        // Deleting a directory as a file is denied to root too.
        Directory.CreateDirectory(Path.Combine(state.Path, "snapshot.json.new"));
        var next = saved.Apply(
            new WatchMessage { Revision = saved.Revision + 1, Changes = [new() { Endpoint = Endpoint("e1", NodeA, 11) }] });

        Assert.Throws<IOException>(() => file.Save(next));

        Assert.Equal(Text(next), Text(file.LoadSpilled(file.Load(), "")!));
        Assert.Null(file.LoadSpilled(saved: null, "another-node"));
    }

    private static string Text(Snapshot snapshot) =>
        JsonSerializer.Serialize(snapshot.ToContract(), OverlayNetJson.Default.RegistrySnapshot);
}
