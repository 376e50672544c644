using System.Text;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.UnitTests.Daemon.Managers;

public sealed class BackupReaderTests
{
    private static readonly string Clean = TextOf(3, 20);

    /// <summary>A backup with a header, so many records of a size, and a trailer.</summary>
    internal static string TextOf(int records, int bytes)
    {
        using var directory = new TempDirectory();
        new BackupFile(new BackupHeader(BackupFile.FormatName, "cluster", 1, 2, DateTimeOffset.UnixEpoch, "n1", true),
            [.. Enumerable.Range(0, records).Select(i => new Put($"key{i}", new byte[bytes]))]).Save(directory.File("f"));
        return File.ReadAllText(directory.File("f"));
    }

    [Theory]
    [InlineData("utf-8", true, "\n")]
    [InlineData("utf-8", false, "\r\n")]
    [InlineData("utf-8", false, "\r")]
    [InlineData("utf-8", false, " \t\n\n  ")]
    [InlineData("utf-16", true, "\r\n")]
    [InlineData("utf-16", false, "\r\n")]
    [InlineData("utf-16BE", true, "\n")]
    [InlineData("utf-32", true, "\n")]
    public void A_saved_copy_reads_like_the_original(string name, bool hasMark, string newline)
    {
        var encoding = Encoding.GetEncoding(name);
        byte[] saved = [.. hasMark ? encoding.Preamble : [], .. encoding.GetBytes(TextOf(3000, 700).TrimEnd().ReplaceLineEndings(newline))];
        Assert.Equal(Enumerable.Range(0, 3000).Select(i => ($"key{i}", 700)),
            new BackupReader(new MemoryStream(saved), "f").Read().Content.Select(put => (put.Key, put.Value.Length)));
    }

    [Fact]
    public void A_new_clusters_backup_does_not_replace_the_former_clusters_of_the_same_second()
    {
        using var directory = new TempDirectory();
        var former = new BackupHeader(BackupFile.FormatName, "former", 1, 2, DateTimeOffset.UnixEpoch, "n1", true);
        string PathOf(BackupHeader header) => BackupSchedule.NewPath(directory.File("state"), BackupSchedule.Kind, header);
        var path = PathOf(former);
        new BackupFile(former, []).Save(path);

        Assert.Equal(path, PathOf(former));
        Assert.NotEqual(path, PathOf(former with { ClusterId = "next" }));
    }

    [Fact]
    public void An_object_from_before_the_size_limit_is_read() =>
        Assert.Equal(8 << 20, new BackupReader(Open(TextOf(1, 8 << 20)), "f").Read().Content[0].Value.Length);

    [Theory]
    [InlineData("{\"format", "```json\n{\"format", "f:1: this is a Markdown code fence")]
    [InlineData("{\"format", "1. read 176 keys\n", "f:1: this is the output of 'overlaynet backup'")]
    [InlineData("{\"format", "SQLite format 3\0", "f is a SQLite database")]
    [InlineData("{\"format", "BZh9", "f is compressed with bzip2")]
    [InlineData("registry-1", "registry-2", "f:1: the backup has the format of a newer release")]
    [InlineData("\"key1\"", "\u00a0\"key1\"", "f:3: the line contains a non-breaking space")]
    [InlineData("\"key1\"", "null", "f:3: the backup is truncated or damaged")]
    [InlineData("key1", "key7", "f is corrupt: its checksum does not match")]
    public void The_cause_is_named(string part, string replacement, string message) =>
        Refused(Open(Clean.Replace(part, replacement, StringComparison.Ordinal).ReplaceLineEndings("\r\n")), message);

    [Fact]
    public void Every_truncation_and_added_text_is_refused()
    {
        for (var length = 0; length < Clean.TrimEnd().Length; length++)
            Refused(Open(Clean[..length]), length > Clean.IndexOf('\n', StringComparison.Ordinal) ? "truncated" : "backup");
        Refused(Open(Clean + "Connection closed.\n"), "f:6: there is text after the end");
    }

    [Theory]
    [InlineData(false, "\0", false, 2, "f:1: the file is not an OverlayNet backup: it has no header within the limit of 1 MiB")]
    [InlineData(false, "\n", false, 2, "no header within the limit of 1 MiB")]
    [InlineData(false, "{}\n", false, 1, "f:1: the file is not an OverlayNet backup")]
    [InlineData(true, "x", false, 40, "f:2: the backup is damaged: the line is longer than the limit of 32 MiB")]
    [InlineData(true, "\n", false, 3, "f is truncated")]
    [InlineData(true, "{\"key\":\"k\",\"value\":\"AA==\"}\n", false, 30, "f is truncated")]
    [InlineData(true, "{\"key\":\"k\",\"value\":\"AA==\"}\n", true, 1, "f:5: the backup is corrupt: it has more than the 3 records")]
    public void A_large_wrong_file_costs_little(bool hasHeader, string repeated, bool hasTrailer, int maxMiB, string message)
    {
        var block = Encoding.UTF8.GetBytes(string.Concat(Enumerable.Repeat(repeated, 4096)));
        using var file = new MemoryStream(49 << 20);
        file.Write(Encoding.UTF8.GetBytes(hasHeader ? Clean.Split('\n')[0] + "\n" : ""));
        while (file.Length < 48 << 20)
            file.Write(block);
        file.Write(Encoding.UTF8.GetBytes(hasTrailer ? Clean.Split('\n')[^2] : ""));
        file.Position = 0;
        var before = GC.GetAllocatedBytesForCurrentThread();

        Refused(file, message);

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, maxMiB << 20);
        Assert.InRange(file.Position, 0, maxMiB << 20);
    }

    private static MemoryStream Open(string text) => new(Encoding.UTF8.GetBytes(text));

    private static void Refused(Stream file, string message) => Assert.Contains(message,
        Assert.Throws<InvalidDataException>(() => new BackupReader(file, "f").Read()).Message, StringComparison.Ordinal);

    [Fact]
    public async Task A_named_pipe_is_read_like_a_file()
    {
        using var directory = new TempDirectory();
        var pipe = directory.File("pipe");
        await System.Diagnostics.Process.Start("mkfifo", pipe).WaitForExitAsync();

        Assert.Equal(3000, Load(TextOf(3000, 1000)).Content.Count);
        Assert.Contains("pipe:1: the file is not", Assert.Throws<InvalidDataException>(() => Load("other text\n")).Message);
        Assert.Contains("no program writes", Assert.Throws<InvalidDataException>(() => BackupFile.Load(pipe)).Message);

        BackupFile Load(string text)
        {
            File.WriteAllText(directory.File("source"), text);
            using var writer = System.Diagnostics.Process.Start("cp", [directory.File("source"), pipe]);
            return BackupFile.Load(pipe);
        }
    }
}
