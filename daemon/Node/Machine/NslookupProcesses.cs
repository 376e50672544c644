using System.Globalization;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Machine;

/// <summary>Finds a running <c>nslookup</c>, for <see cref="Dns.DnsServerOptions.IsNslookupRunning"/>.</summary>
internal sealed class NslookupProcesses
{
    // It is among the newest processes, but a container's first process gets its ID seconds before it runs its command.
    private const int MaxProcesses = 512;
    private volatile Newest? _newest;

    /// <param name="namespaces">Paths of network namespaces.</param>
    /// <param name="name">One of the process's arguments.</param>
    public bool IsRunning(IEnumerable<string> namespaces, string name)
    {
        var keys = namespaces.Select(NamespaceKey.Of).ToHashSet();
        // The cheapest question first. Unlike cmdline, comm can be read while a process is stuck in the kernel.
        return keys.Count > 0 && NewestProcesses().Any(pid => keys.Contains(NamespaceKey.Of($"/proc/{pid}/ns/net"))
            && Read($"/proc/{pid}/comm") is "nslookup\n" or "busybox\n" && Asks(Read($"/proc/{pid}/cmdline").Split('\0'), name));
    }

    /// <summary>BusyBox splits its options at '=' in place, so a name cannot be told from an option's value.</summary>
    internal static bool Asks(string[] command, string name) =>
        command.SkipWhile(word => Path.GetFileName(word) == "busybox").ToArray() is [var program, .. var arguments]
        && Path.GetFileName(program) == "nslookup" && arguments.Contains(name, StringComparer.OrdinalIgnoreCase);

    private int[] NewestProcesses()
    {
        // The last field is the process ID that was given out last. IDs wrap around.
        var last = Number(Read("/proc/loadavg").TrimEnd().Split(' ')[^1]);
        return (_newest = _newest is { } known && known.Last == last ? known : new Newest(last,
        [
            .. Directory.EnumerateDirectories("/proc").Select(directory => Number(Path.GetFileName(directory))).Where(pid => pid > 0)
                .OrderBy(pid => unchecked((uint)(last - pid))).Take(MaxProcesses),
        ])).Ids;
    }

    private static int Number(string text) => int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var n) ? n : 0;

    private static string Read(string path)
    {
        try
        {
            return File.ReadAllText(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The process has ended.
            return "";
        }
    }

    private sealed record Newest(int Last, int[] Ids);
}
