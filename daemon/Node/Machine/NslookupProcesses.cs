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
        // The cheapest question first.
        return keys.Count > 0 && NewestProcesses().Any(pid => keys.Contains(NamespaceKey.Of(ProcessTable.NetnsPath(pid)))
            && ProcessTable.NameOf(pid) is "nslookup" or "busybox" && Asks(ProcessTable.Read(pid, "cmdline")?.Split('\0') ?? [], name));
    }

    /// <summary>BusyBox splits its options at '=' in place, so a name cannot be told from an option's value.</summary>
    internal static bool Asks(string[] command, string name) =>
        command.SkipWhile(word => Path.GetFileName(word) == "busybox").ToArray() is [var program, .. var arguments]
        && Path.GetFileName(program) == "nslookup" && arguments.Contains(name, StringComparer.OrdinalIgnoreCase);

    private int[] NewestProcesses()
    {
        // IDs wrap around.
        var last = ProcessTable.LastId();
        return (_newest = _newest is { } known && known.Last == last
            ? known
            : new Newest(last, [.. ProcessTable.Ids().OrderBy(pid => unchecked((uint)(last - pid))).Take(MaxProcesses)])).Ids;
    }

    private sealed record Newest(int Last, int[] Ids);
}
