using OverlayNet.Kernel;

namespace OverlayNet.Contracts.Input;

/// <summary>Reads one file of limited size, whatever its encoding and line endings.</summary>
public static class TextFile
{
    public const string StandardInput = "-";

    public static string NameOf(string path) => path == StandardInput ? "standard input" : path;

    /// <param name="budget">For a limit that several files share.</param>
    /// <returns>The text, with \n between its lines.</returns>
    /// <exception cref="InputException">It is missing, unreadable or too large.</exception>
    public static string Read(string path, InputLimit size, InputBudget? budget = null)
    {
        var (place, room) = (new Place(NameOf(path)), size.Max - (budget?.Spent(size) ?? 0));
        try
        {
            using var stream = path == StandardInput ? Console.OpenStandardInput() : File.OpenRead(path);
            var bytes = ReadAtMost(stream, (int)room + 1);
            if (bytes.Length > room)
                throw size.Exceeded(new Place(place.File, bytes[..^1].Count((byte)'\n') + 1, 1));
            budget?.Spend(size, place, bytes.Length);
            if (SavedText.IsMixed(bytes))
                throw new InputException(new Place(place.File, bytes[..(bytes.LastIndexOf((byte)0) + 1)].Count((byte)'\n') + 1, 1),
                    "the file changes from UTF-16 to UTF-8 here", "save all of it as UTF-8");
            // 'cat' leaves the byte-order marks of later files at the start of a line.
            return SavedText.Read(bytes.ToArray()).Replace("\r\r\n", "\n", StringComparison.Ordinal)
                .Replace("\r\n", "\n", StringComparison.Ordinal).Replace('\r', '\n')
                .Replace("\n\ufeff", "\n", StringComparison.Ordinal).TrimStart('\ufeff');
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException or ArgumentException)
        {
            throw new InputException(place, "there is no file with this name", "check the path");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw Directory.Exists(path)
                ? new InputException(place, "this is a directory", "give the path of a file in it")
                : new InputException(place, $"the file cannot be read: {e.Reason()}", "make the file readable");
        }
    }

    private static Span<byte> ReadAtMost(Stream stream, int max)
    {
        var (buffer, length) = (new byte[Math.Min(max, (stream.CanSeek ? stream.Length : 0) + 1)], 0);
        while (length < max && stream.Read(buffer.AsSpan(length)) is > 0 and var read)
        {
            if ((length += read) == buffer.Length)
                Array.Resize(ref buffer, Math.Min(max, (length + 1) * 4));
        }
        return buffer.AsSpan(0, length);
    }
}
