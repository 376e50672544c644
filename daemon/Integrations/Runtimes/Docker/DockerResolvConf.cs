using System.Text;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Docker's API does not show whether daemon.json replaces the host's name servers. Since Docker 26, a comment in each container's
/// resolv.conf does.
/// </summary>
internal static class DockerResolvConf
{
    // The container can write to the file.
    private const int MaxLength = 4096;

    /// <returns>False also if the file does not say, or cannot be read.</returns>
    public static bool UsesHostServers(string? path)
    {
        if (path is not ['/', ..])
            return false;
        try
        {
            using var file = File.OpenHandle(path, share: FileShare.ReadWrite);
            var buffer = new byte[MaxLength];
            return Encoding.ASCII.GetString(buffer, 0, RandomAccess.Read(file, buffer, 0)).Split('\n').Any(line =>
                line.StartsWith("# Overrides: [", StringComparison.Ordinal) && line.EndsWith(']')
                && !line.Contains("nameservers", StringComparison.Ordinal));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
