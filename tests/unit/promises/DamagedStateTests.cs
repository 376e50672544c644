using System.Text.Json;
using System.Text.Json.Nodes;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.TestHarness.Compatibility;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Promises;

/// <summary>A state file that is damaged, or of a later format, is never taken for one that is not there; and what is written carries its
/// format.</summary>
public abstract class DamagedStateTests(string release) : IDisposable
{
    private readonly ReleasedData _data = new(release);

    /// <summary>Torn, empty, nothing, another program's, and what a later release may write.</summary>
    public static TheoryData<string> Damages => ["{\"entries\":", "", "null", "[7]", """{"format":2}"""];

    public void Dispose()
    {
        _data.Dispose();
        GC.SuppressFinalize(this);
    }

    [Theory]
    [MemberData(nameof(Damages))]
    public void A_snapshot_is_kept_aside_and_nothing_is_known(string damage)
    {
        File.WriteAllText(_data.File("worker/snapshot.json"), damage);

        Assert.Null(new SnapshotFile(_data.File("worker")).Load());

        Assert.Equal(damage, File.ReadAllText(Aside("worker")));
    }

    [Theory]
    [MemberData(nameof(Damages))]
    public void A_journal_is_kept_aside_and_says_so(string damage)
    {
        File.WriteAllText(_data.File("worker/floating-vips.json"), damage);

        var journal = new VipJournal(_data.File("worker"));

        Assert.Empty(journal.Entries);
        Assert.Contains(Aside("worker"), journal.Damage, StringComparison.Ordinal);
        Assert.Equal(damage, File.ReadAllText(Aside("worker")));
    }

    [Theory]
    [MemberData(nameof(Damages))]
    public void Dockers_networks_are_kept_aside_and_found_anew(string damage)
    {
        File.WriteAllText(_data.File("worker/docker-networks.json"), damage.Replace("2", "\"2\"", StringComparison.Ordinal));

        var bindings = new NetworkBindings(_data.File("worker"), TimeProvider.System);

        Assert.Empty(bindings.All);
        Assert.Contains(Aside("worker"), bindings.Damage, StringComparison.Ordinal);
        bindings.Bind("docker", "ours");
        Assert.Equal("ours", new NetworkBindings(_data.File("worker"), TimeProvider.System).Find("docker"));
    }

    [Theory]
    [MemberData(nameof(Damages))]
    public void An_identity_is_refused_with_what_to_do(string damage)
    {
        File.WriteAllText(_data.File("worker/identity/node.json"), damage);

        var refused = Assert.Throws<InvalidDataException>(() => NodeIdentity.Load(_data.File("worker")));

        Assert.Contains(damage.Contains("format", StringComparison.Ordinal) ? "node.json has format version 2" : "node.json cannot be read",
            refused.Message, StringComparison.Ordinal);
        Assert.Contains("join again", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_registry_of_a_later_format_is_refused_with_what_to_do()
    {
        await using var f = await RegistryFixture.StartAsync();
        await f.Store.CommitAsync(
            new Transaction
            {
                Puts = [new Put(Keys.Cluster, """{"clusterDomain":"overlay.internal","dc":"dc1","format":2}"""u8.ToArray())]
            });

        var refused = await Assert.ThrowsAsync<RegistryStoreException>(f.AnotherAsync);

        Assert.Contains("has format 2", refused.Message, StringComparison.Ordinal);
        Assert.Contains("upgrade", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void What_is_not_there_is_no_damage()
    {
        var empty = Directory.CreateDirectory(_data.File("empty")).FullName;

        Assert.Null(new SnapshotFile(empty).Load());
        Assert.Null(new VipJournal(empty).Damage);
        Assert.Null(new NetworkBindings(empty, TimeProvider.System).Damage);
        Assert.Null(NodeIdentity.Load(empty));
        Assert.Empty(DamagedFile.KeptAside(empty));
    }

    [Fact]
    public void A_link_that_leads_nowhere_is_a_file_that_cannot_be_read()
    {
        File.CreateSymbolicLink(_data.File("empty.json"), "/nowhere/at/all");

        Assert.Throws<InvalidDataException>(
            () => new StateFile<JournalContent>(
                _data.File("empty.json"), JournalJson.Default.JournalContent, IfDamaged.Throw, IfDiskRefuses.Throw).Read());
    }

    [Fact]
    public void What_is_written_carries_its_format_beside_what_the_released_daemon_reads()
    {
        var state = _data.File("worker");
        var file = new SnapshotFile(state);
        file.Save(file.Load()!);
        new VipJournal(state).Write(new JournalEntry { Set = "s", Gate = "g" });
        new NetworkBindings(state, TimeProvider.System).Bind("docker", "ours");

        Assert.Equal(1, (int)Written("snapshot.json")["format"]!);
        Assert.Equal(1, (int)Written("floating-vips.json")["format"]!);
        // One field more that is a text, as the released daemon reads all of them.
        Assert.Equal(new Dictionary<string, string> { ["docker"] = "ours", ["format"] = "1" },
            Written("docker-networks.json").Deserialize<Dictionary<string, string>>());

        JsonObject Written(string name) => JsonNode.Parse(File.ReadAllText(Path.Combine(state, name)))!.AsObject();
    }

    private string Aside(string state) => Assert.Single(DamagedFile.KeptAside(_data.File(state)));
}

public sealed class Damaged6af670dStateTests() : DamagedStateTests(Releases.Of6af670d);

public sealed class DamagedA08996eStateTests() : DamagedStateTests(Releases.OfA08996e);

public sealed class Damaged10d5ecc1StateTests() : DamagedStateTests(Releases.Of10d5ecc1);
