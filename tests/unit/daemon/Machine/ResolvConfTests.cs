using OverlayNet.Daemon.Machine;

namespace OverlayNet.UnitTests.Daemon.Machine;

public sealed class ResolvConfTests : IDisposable
{
    private readonly TempDirectory _directory = new();

    private string Own => Path.Combine(_directory.Path, "web");

    private string File => Path.Combine(Own, "resolv.conf");

    [Theory]
    [InlineData("# written by overlaynetd\n", 0b110_100_100)]
    [InlineData("nameserver 192.0.2.53\n", 0b110_000_000)]
    public void Only_our_own_private_files_are_made_readable(string content, int mode)
    {
        Write(content);
        System.IO.File.SetUnixFileMode(File, (UnixFileMode)0b110_000_000);
        Directory.CreateDirectory(_directory.File("without-a-file"));

        ResolvConf.RepairModes(_directory.Path);

        Assert.Equal((UnixFileMode)mode, System.IO.File.GetUnixFileMode(File));
    }

    [Fact]
    public void Removing_takes_the_file_and_the_directory_it_leaves_empty()
    {
        Write("# written by overlaynetd\nnameserver 10.96.0.1\n");

        ResolvConf.RemoveFile(File);

        Assert.False(Directory.Exists(Own));
    }

    [Fact]
    public void Other_peoples_files_stay()
    {
        Write("nameserver 192.0.2.53\n");

        ResolvConf.RemoveFile(File);

        Assert.True(System.IO.File.Exists(File));
    }

    [Fact]
    public void What_somebody_else_has_removed_is_no_error()
    {
        ResolvConf.RemoveFile(File);
        Directory.CreateDirectory(Own);
        ResolvConf.RemoveFile(File);
    }

    public void Dispose() => _directory.Dispose();

    private void Write(string text)
    {
        Directory.CreateDirectory(Own);
        System.IO.File.WriteAllText(File, text);
    }
}
