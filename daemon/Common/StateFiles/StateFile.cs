using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.StateFiles;

/// <summary>
/// Files of the state directory that are replaced as a whole. One that cannot be read is never taken for one that is not there: the
/// difference is an <see cref="InvalidDataException"/>, and whoever can go on without the file keeps it aside for a person to look at.
/// </summary>
internal static class StateFile
{
    private const string Aside = ".damaged-", TimeForm = "yyyyMMdd'T'HHmmss'Z'";

    /// <param name="known">The highest format that this release reads.</param>
    /// <param name="format">The format that the content carries; what was written before there was a number has 1.</param>
    /// <returns>Null: there is no such file.</returns>
    /// <exception cref="InvalidDataException">It is there and cannot be read, means nothing, or is of a later release that means something
    /// else by it.</exception>
    public static T? Read<T>(string path, JsonTypeInfo<T> type, int known, Func<T, int> format) where T : class
    {
        try
        {
            using var stream = File.OpenRead(path);
            var content = JsonSerializer.Deserialize(stream, type) ?? throw new JsonException("the file is empty");
            return format(content) is var found && found <= known ? content : throw Newer(path, found, known);
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException && new FileInfo(path).LinkTarget is null)
        {
            return null;
        }
        catch (JsonException) when (FormatOf(path) is { } found && found > known)
        {
            throw Newer(path, found, known);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or JsonException)
        {
            throw new InvalidDataException($"{path} cannot be read: {e.Reason()}", e);
        }
    }

    /// <summary>Replaces a file atomically: a crash leaves the old or the new one.</summary>
    public static void Replace<T>(string path, T content, JsonTypeInfo<T> type) =>
        WholeFile.Replace(path, file => JsonSerializer.Serialize(file, content, type));

    /// <summary>For a file that the daemon can do without.</summary>
    /// <returns>Null: it is missing or cannot be read.</returns>
    public static T? TryRead<T>(string path, JsonTypeInfo<T> type, int known, Func<T, int> format) where T : class
    {
        try
        {
            return Read(path, type, known, format);
        }
        catch (InvalidDataException)
        {
            return null;
        }
    }

    /// <summary>For a file that must not hold up the daemon when the disk is full or read-only.</summary>
    public static void TryReplace<T>(string path, T content, JsonTypeInfo<T> type)
    {
        try
        {
            Replace(path, content, type);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Status reports the disk.
        }
    }

    /// <summary>Keeps a damaged file beside its place, which is free then.</summary>
    /// <returns>The name it has now, or where it still is if the disk refuses.</returns>
    public static string SetAside(string path, DateTimeOffset now)
    {
        var kept = path + Aside + now.UtcDateTime.ToString(TimeForm, CultureInfo.InvariantCulture);
        try
        {
            FileOps.Rename(path, kept);
            return kept;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return path;
        }
    }

    /// <summary>Damaged files that are kept in a state directory, for <c>status</c> to name until somebody has removed them.</summary>
    public static IReadOnlyList<string> KeptAside(string stateDirectory) =>
        Directory.Exists(stateDirectory)
            ? [.. Directory.EnumerateFileSystemEntries(stateDirectory, $"*{Aside}*").Order(StringComparer.Ordinal)]
            : [];

    private static InvalidDataException Newer(string path, int found, int known) =>
        new(string.Create(CultureInfo.InvariantCulture,
            $"{path} has format version {found}, but this release supports only up to " +
                $"{known}: install the release that wrote the file, or a later one"));

    /// <summary>Of what does not fit the type any more; null: it does not say.</summary>
    private static int? FormatOf(string path)
    {
        try
        {
            using var document = JsonDocument.Parse(File.ReadAllBytes(path));
            return document.RootElement.ValueKind == JsonValueKind.Object
                && document.RootElement.TryGetProperty("format", out var format) && format.TryGetInt32(out var number) ? number : null;
        }
        catch (Exception e) when (e is IOException or JsonException or InvalidOperationException)
        {
            return null;
        }
    }
}
