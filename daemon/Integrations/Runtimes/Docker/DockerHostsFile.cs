using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Docker 28 writes an IPv4 address from an IPAM plugin to /etc/hosts as <c>::ffff:A.B.C.D</c>. musl then finds no IPv4 address for the
/// container's own host name, and servers cannot bind to it. The line is corrected in place, padded to the same length.
/// </summary>
internal static partial class DockerHostsFile
{
    private const string MappedPrefix = "::ffff:";

    // The container can write to the file.
    private const int MaxLength = 1 << 20;

    /// <summary>Call it after Docker has joined the endpoint.</summary>
    public static void Correct(Endpoint endpoint) => Replace(endpoint, Mapped(endpoint), Padded(endpoint));

    /// <summary>Call it before Docker removes the endpoint's line, which it finds only in its own spelling.</summary>
    public static void Restore(Endpoint endpoint) => Replace(endpoint, Padded(endpoint), Mapped(endpoint));

    private static string Mapped(Endpoint endpoint) => $"\n{MappedPrefix}{endpoint.Address4}\t";

    private static string Padded(Endpoint endpoint) => $"\n{endpoint.Address4}{new string(' ', MappedPrefix.Length)}\t";

    private static void Replace(Endpoint endpoint, string old, string replacement)
    {
        try
        {
            // Before Docker 28, a starting container has no namespace yet.
            if (endpoint.Address4 is null || !File.Exists(endpoint.Netns) || Find(endpoint.Netns) is not { } path)
                return;
            using var file = File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
            var content = new byte[Math.Min(RandomAccess.GetLength(file), MaxLength)];
            if (content.AsSpan(0, RandomAccess.Read(file, content, 0)).IndexOf(Encoding.ASCII.GetBytes(old)) is >= 0 and var at)
                RandomAccess.Write(file, Encoding.ASCII.GetBytes(replacement), at);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The container has exited.
        }
    }

    /// <summary>
    /// Docker's API, which knows the path, does not answer while a container starts. The container's own path may be read-only or lead
    /// through its symbolic links, so the file is found through the mounts of the container's parent process.
    /// </summary>
    private static string? Find(string netns)
    {
        var members = ProcessTable.InNamespace(netns).ToHashSet();
        return (
            from pid in members
            let parent = ProcessTable.ParentOf(pid)
            where parent > 0 && !members.Contains(parent.Value)
            from hosts in MountsOf(pid)
            where hosts.MountPoint == "/etc/hosts" && DockersOwn().IsMatch(hosts.Root)
            from path in MountsOf(parent.Value).Select(mount => mount.PathOf(hosts)).OfType<string>()
            select string.Create(CultureInfo.InvariantCulture, $"/proc/{parent}/root{path}")).FirstOrDefault(File.Exists);
    }

    private static IEnumerable<MountEntry> MountsOf(int pid) => MountEntry.Parse(ProcessTable.Read(pid, "mountinfo")?.Split('\n') ?? []);

    [GeneratedRegex("/[0-9a-f]{64}/hosts$")]
    private static partial Regex DockersOwn();
}
