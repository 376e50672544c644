using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.StateFiles;

/// <summary>What reading does with a file that is there, but is unreadable, malformed or of a later format.</summary>
internal enum IfDamaged
{
    /// <summary>The daemon cannot go on without the file.</summary>
    Throw,

    /// <summary>It is renamed and counts as missing. <c>status</c> names it until somebody removes it.</summary>
    SetAside,

    /// <summary>It counts as missing, and the next write replaces it.</summary>
    Ignore,
}

/// <summary>What writing does when the disk is full or read-only, which <c>status</c> reports in any case.</summary>
internal enum IfDiskRefuses
{
    Throw,
    Continue,
}

/// <summary>A JSON file of the state directory that is replaced as a whole: a crash leaves the old or the new one.</summary>
internal sealed class StateFile<T>(string path, JsonTypeInfo<T> type, IfDamaged ifDamaged, IfDiskRefuses ifDiskRefuses) where T : class
{
    public string Path => path;

    /// <summary>The highest format that this release reads, and how to get a file's. Files from before there was a number have 1.</summary>
    public (int Known, Func<T, int> Of) Format { get; init; } = (1, _ => 1);

    public TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>What the last read found wrong, and where the file is now; null: nothing.</summary>
    public (InvalidDataException Error, string KeptAs)? Damage { get; private set; }

    /// <returns>Null: it is missing, or damaged.</returns>
    /// <exception cref="InvalidDataException">With <see cref="IfDamaged.Throw"/>.</exception>
    public T? Read() => Read(content => content);

    /// <param name="convert">If it throws an <see cref="ArgumentException"/>, the content is damaged.</param>
    /// <inheritdoc cref="Read()"/>
    public TResult? Read<TResult>(Func<T, TResult> convert) where TResult : class
    {
        try
        {
            Damage = null;
            return Parse() is { } content ? convert(content) : null;
        }
        catch (Exception e) when (e is InvalidDataException or ArgumentException && ifDamaged != IfDamaged.Throw)
        {
            Damage = (e as InvalidDataException ?? new(e.Reason(), e),
                ifDamaged == IfDamaged.SetAside ? DamagedFile.SetAside(path, Time.GetUtcNow()) : path);
            return null;
        }
    }

    /// <returns>Why the disk refused; null: it has the file.</returns>
    /// <exception cref="IOException">With <see cref="IfDiskRefuses.Throw"/>.</exception>
    public IOException? Write(T content)
    {
        try
        {
            WholeFile.Replace(path, file => JsonSerializer.Serialize(file, content, type));
            return null;
        }
        catch (IOException e) when (ifDiskRefuses == IfDiskRefuses.Continue)
        {
            return e;
        }
    }

    private T? Parse()
    {
        try
        {
            using var stream = File.OpenRead(path);
            var content = JsonSerializer.Deserialize(stream, type) ?? throw new JsonException("the file is empty");
            return Format.Of(content) is var found && found <= Format.Known ? content : throw Newer(found);
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException && new FileInfo(path).LinkTarget is null)
        {
            return null;
        }
        catch (JsonException) when (FormatInText() is { } found && found > Format.Known)
        {
            throw Newer(found);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or JsonException)
        {
            throw new InvalidDataException($"{path} cannot be read: {e.Reason()}", e);
        }
    }

    private InvalidDataException Newer(int found) =>
        new(string.Create(CultureInfo.InvariantCulture,
            $"{path} has format version {found}, but this release supports only up to " +
                $"{Format.Known}: install the release that wrote the file, or a later one"));

    /// <summary>Of what does not fit the type any more; null: it does not say.</summary>
    private int? FormatInText()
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
