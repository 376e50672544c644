using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// Reads a <see cref="BackupFile"/>. Nothing is kept until the header and the checksum are verified, so a wrong or damaged file of any
/// size costs the memory of one line. All members throw <see cref="InvalidDataException"/> for such a file.
/// </summary>
internal sealed class BackupReader
{
    public const int MaxHeaderBytes = 1 << 20;

    /// <summary>Far above <see cref="ObjectSize.MaxBytes"/>, which the first release did not have.</summary>
    public const int MaxLineBytes = 32 << 20;

    /// <summary>How far a file that is known to have no trailer is searched for a more exact cause.</summary>
    private const int MaxSearchBytes = 2 << 20;
    private const int StartBytes = 512, TailBytes = 32 << 10;

    private readonly Stream _file;
    private readonly string _name;
    private readonly Encoding _encoding;
    private readonly int _markBytes;

    /// <param name="file">Seekable.</param>
    public BackupReader(Stream file, string name)
    {
        (_file, _name) = (file, name);
        var start = new byte[StartBytes];
        start = start[..file.ReadAtLeast(start, StartBytes, throwOnEndOfStream: false)];
        if (BackupMistakes.OfFile(start) is { } problem)
            throw new InvalidDataException($"{name} {problem}");
        (_encoding, _markBytes) = SavedText.EncodingOf(start);
    }

    public BackupHeader ReadHeader()
    {
        using var lines = LinesFrom(_markBytes);
        return ReadHeader(lines);
    }

    public BackupHeader Verify() => Scan(null);

    public BackupFile Read()
    {
        Verify();
        var content = new List<Put>();
        return new BackupFile(Scan(content), content);
    }

    private BackupHeader ReadHeader(BackupLines lines)
    {
        do
        {
            if (!lines.MoveNext(MaxHeaderBytes))
                throw new InvalidDataException($"{_name} is not an OverlayNet backup: the file is empty");
            if (lines.IsTooLong || (lines.Current.IsEmpty && _file.Position > MaxHeaderBytes))
                throw At(lines, $"the file is not an OverlayNet backup: it has no header within the limit of {MaxHeaderBytes >> 20} MiB");
        }
        while (lines.Current.IsEmpty);
        return Parse(lines, BackupJson.Default.BackupHeader) switch
        {
            { Format: BackupFile.FormatName, ClusterId: not null } header => header,
            { Format: { } other and not BackupFile.FormatName } when other.StartsWith(BackupFile.FormatFamily, StringComparison.Ordinal) =>
                throw At(lines, "the backup has the format of a newer release; upgrade this host first"),
            _ when lines.Current is [(byte)'{'] => throw At(lines, "this is indented JSON, but a backup has one object on each line"),
            _ => throw Unreadable(lines, "the file is not an OverlayNet backup, or its header is damaged"),
        };
    }

    /// <param name="content">Gets the records; null: they are only verified.</param>
    private BackupHeader Scan(List<Put>? content)
    {
        ReadHeader();
        var expected = PeekTrailer();
        using var lines = LinesFrom(_markBytes);
        using var digest = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        var header = ReadHeader(lines);
        for (var records = 0; ; records++)
        {
            digest.AppendData(lines.Current);
            digest.AppendData("\n"u8);
            if (!MoveNext(lines, expected))
                throw At(lines, "the backup is truncated: the file ends here, without a checksum");
            if (Parse(lines, BackupJson.Default.BackupEntry) is { Key: not null, Value: not null } entry)
            {
                if (records >= expected?.Keys)
                    throw At(lines, $"the backup is corrupt: it has more than the {expected.Keys} records that its checksum covers");
                content?.Add(new Put(entry.Key, entry.Value));
                continue;
            }
            var trailer = Trailer(lines) ?? throw Unreadable(lines, "the backup is truncated or damaged: this line is not a whole record");
            if (trailer.Keys != records || trailer.Sha256 != Convert.ToHexStringLower(digest.GetHashAndReset()))
                throw new InvalidDataException($"{_name} is corrupt: its checksum does not match");
            return MoveNext(lines, expected) ? throw Unreadable(lines, "there is text after the end of the backup; remove it") : header;
        }
    }

    /// <summary>Moves to the next line that is not blank.</summary>
    private bool MoveNext(BackupLines lines, BackupTrailer? expected)
    {
        while (lines.MoveNext(MaxLineBytes))
        {
            if (lines.IsTooLong)
                throw At(lines, $"the backup is damaged: the line is longer than the limit of {MaxLineBytes >> 20} MiB");
            if (expected is null && _file.Position > MaxSearchBytes)
                throw new InvalidDataException($"{_name} is truncated: it ends at byte {_file.Length}, and its last line is no checksum");
            if (!lines.Current.IsEmpty)
                return true;
        }
        return false;
    }

    /// <returns>Null: there is none near the end of the file.</returns>
    private BackupTrailer? PeekTrailer()
    {
        // A multiple of 4 is between two code units in every encoding.
        using var lines = LinesFrom(Math.Max(_markBytes, (_file.Length - TailBytes) & ~3));
        BackupTrailer? last = null;
        while (lines.MoveNext(MaxHeaderBytes) && !lines.IsTooLong)
            last = Trailer(lines) ?? last;
        return last;
    }

    private BackupLines LinesFrom(long position)
    {
        _file.Position = position;
        return new BackupLines(_file, _encoding);
    }

    private InvalidDataException At(BackupLines lines, string problem) => new($"{_name}:{lines.Number}: {problem}");

    private InvalidDataException Unreadable(BackupLines lines, string problem) =>
        At(lines, BackupMistakes.OfLine(lines.Current) ?? problem);

    private static BackupTrailer? Trailer(BackupLines lines) =>
        lines.Current.IndexOf("\"sha256\""u8) >= 0 && Parse(lines, BackupJson.Default.BackupTrailer) is { Sha256: not null } found
            ? found
            : null;

    private static T? Parse<T>(BackupLines lines, JsonTypeInfo<T> type) where T : class
    {
        try
        {
            return JsonSerializer.Deserialize(lines.Current, type);
        }
        catch (JsonException)
        {
            return null;
        }
    }
}
