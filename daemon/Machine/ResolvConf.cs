using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Machine;

/// <summary><c>/etc/netns/NAME/resolv.conf</c>, which <c>ip netns exec NAME</c> shows as /etc/resolv.conf. Only for namespaces with a
/// name.</summary>
public static class ResolvConf
{
    private const string Root = "/etc/netns", FileName = "resolv.conf";
    private const string Mark = "# written by overlaynetd";

    public static void Write(string netnsPath, Network network, Snapshot snapshot)
    {
        if (PathFor(netnsPath) is not { } path)
            return;
        FileOps.CreateDirectory(Path.GetDirectoryName(path)!, FileOps.PublicDirectory);
        var servers = new[] { network.Gateway4, network.Gateway6 }.OfType<IPAddress>().Select(address => $"nameserver {address}");
        string[] lines = [Mark, .. servers, $"search {network.Name}.{snapshot.ClusterDomain}", ResolverOptions.Line];
        FileOps.Write(path, string.Join('\n', lines) + "\n", FileOps.Public);
    }

    /// <summary>Makes the files readable that earlier releases wrote with mode 0600, which let only root resolve names.</summary>
    public static void RepairModes(string root = Root)
    {
        foreach (var directory in Directory.Exists(root) ? Directory.GetDirectories(root) : [])
        {
            var path = Path.Combine(directory, FileName);
            try
            {
                if (File.GetUnixFileMode(path) == FileOps.Private && File.ReadLines(path).FirstOrDefault() == Mark)
                    File.SetUnixFileMode(path, FileOps.Public);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // This namespace has no such file, or /etc is read-only.
            }
        }
    }

    /// <summary>Removes the file if it is ours. Whoever removes the namespace may remove its directory in the same moment.</summary>
    /// <exception cref="IOException">It is there and cannot be removed.</exception>
    public static void Remove(string netnsPath)
    {
        if (PathFor(netnsPath) is { } path)
            RemoveFile(path);
    }

    internal static void RemoveFile(string path)
    {
        var directory = Path.GetDirectoryName(path)!;
        try
        {
            if (File.ReadLines(path).FirstOrDefault() != Mark)
                return;
            File.Delete(path);
            if (!Directory.EnumerateFileSystemEntries(directory).Any())
                Directory.Delete(directory);
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            // There is none, or it went meanwhile.
        }
    }

    private static string? PathFor(string netnsPath) =>
        Path.GetDirectoryName(netnsPath) is "/run/netns" or "/var/run/netns"
            ? Path.Combine(Root, Path.GetFileName(netnsPath), FileName)
            : null;
}
