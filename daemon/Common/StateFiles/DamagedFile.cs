using System.Globalization;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.StateFiles;

/// <summary>Keeps damaged state files for a person to look at.</summary>
internal static class DamagedFile
{
    private const string Aside = ".damaged-", TimeForm = "yyyyMMdd'T'HHmmss'Z'";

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
}
