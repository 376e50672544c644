using OverlayNet.Contracts;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.UnitTests.Daemon.Registry;

public sealed class StateFileTests : IDisposable
{
    private readonly TempDirectory _directory = new();

    private string FilePath => Path.Combine(_directory.Path, "list.json");

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void A_missing_file_is_not_damaged_and_a_written_one_is_read_back()
    {
        var file = FileOf(IfDamaged.Throw);

        Assert.Null(file.Read());
        Assert.Null(file.Write(["a"]));
        Assert.Equal(["a"], file.Read());
        Assert.Null(file.Damage);
    }

    [Theory]
    [InlineData("[")]
    [InlineData("null")]
    [InlineData("""["of", "a later", "format"]""")]
    public void Each_policy_treats_every_kind_of_damage_alike(string content)
    {
        File.WriteAllText(FilePath, content);
        var (ignored, setAside) = (FileOf(IfDamaged.Ignore), FileOf(IfDamaged.SetAside));

        Assert.Throws<InvalidDataException>(() => FileOf(IfDamaged.Throw).Read());
        Assert.Null(ignored.Read());
        Assert.Equal(FilePath, ignored.Damage?.KeptAs);
        Assert.Null(setAside.Read());
        Assert.Equal(setAside.Damage?.KeptAs, Assert.Single(DamagedFile.KeptAside(_directory.Path)));
        Assert.False(File.Exists(FilePath));
    }

    [Fact]
    public void A_disk_that_refuses_stops_only_the_writers_that_ask_for_it()
    {
        // Where the new content is written first; unlike a mode, this stops root too.
        Directory.CreateDirectory(FilePath + ".new");

        Assert.ThrowsAny<IOException>(() => FileOf(IfDamaged.Throw).Write(["a"]));
        Assert.NotNull(FileOf(IfDamaged.Throw, IfDiskRefuses.Continue).Write(["a"]));
    }

    private StateFile<List<string>> FileOf(IfDamaged ifDamaged, IfDiskRefuses ifDiskRefuses = IfDiskRefuses.Throw) =>
        new(FilePath, OverlayNetJson.Default.ListString, ifDamaged, ifDiskRefuses) { Format = (1, list => list.Count) };
}
