using System.Formats.Tar;
using System.IO.Compression;
using System.Text;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Bundle;

/// <summary>
/// A tar archive, gzip-compressed, of texts that were each redacted first. What could not be had is in it as its reason, so that its
/// absence is no riddle.
/// </summary>
internal sealed class SupportBundle : IDisposable
{
    public const string LogFile = "log.txt";
    private static readonly TimeSpan CommandTimeout = TimeSpan.FromSeconds(20);
    private readonly FileStream _file;
    private readonly GZipStream _compressed;
    private readonly TarWriter _tar;
    private readonly DateTimeOffset _now;
    private readonly string _root;
    private readonly RedactedMessages _messages;

    /// <param name="root">Name of the directory inside.</param>
    /// <param name="credentials">See <see cref="RedactedMessages"/>.</param>
    /// <exception cref="IOException">It is there already, or cannot be written.</exception>
    public SupportBundle(string path, string root, DateTimeOffset now, IEnumerable<string> credentials)
    {
        (_root, _now, _messages) = (root, now, new RedactedMessages(credentials));
        _file = new FileStream(path, new FileStreamOptions
        {
            Mode = FileMode.CreateNew,
            Access = FileAccess.Write,
            UnixCreateMode = FileOps.Private,
        });
        _compressed = new GZipStream(_file, CompressionLevel.Optimal);
        _tar = new TarWriter(_compressed, TarEntryFormat.Pax);
    }

    public int Entries { get; private set; }

    public void Add(string name, string text)
    {
        // Messages are in the log and in the JSON files at the top. The directories have the kernel's tables.
        if (name == LogFile)
            text = _messages.OfJournal(text);
        else if (name.EndsWith("json", StringComparison.Ordinal) && !name.Contains('/', StringComparison.Ordinal))
            text = _messages.OfJson(text);
        using var data = new MemoryStream(Encoding.UTF8.GetBytes(Redaction.Of(text)));
        _tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, $"{_root}/{name}")
        {
            DataStream = data,
            ModificationTime = _now,
            Mode = FileOps.Private,
        });
        Entries++;
    }

    public void AddFile(string name, string path)
    {
        try
        {
            Add(name, File.ReadAllText(path));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Add($"{name}.missing", e.Message + "\n");
        }
    }

    /// <summary>What a program prints, run in a namespace.</summary>
    /// <param name="netns">Null: where this program runs.</param>
    public void AddOutput(string name, NetworkNamespace? netns, Tool program, params string[] arguments)
    {
        try
        {
            Add(name, netns is null ? Run(program, arguments) : netns.Run(() => Run(program, arguments)));
        }
        catch (Exception e) when (e is IOException or InvalidOperationException)
        {
            Add($"{name}.missing", $"{program.Name} {string.Join(' ', arguments)}: {e.Reason()}\n");
        }
    }

    public void Dispose()
    {
        _tar.Dispose();
        _compressed.Dispose();
        _file.Dispose();
    }

    private static string Run(Tool program, string[] arguments)
    {
        var result = Launcher.Run(program, arguments, CommandTimeout);
        return result.ExitCode == 0 ? result.Output : throw new IOException(result.Error.Trim());
    }
}
