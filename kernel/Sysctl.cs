using System.Text;

namespace OverlayNet.Kernel;

/// <summary>Kernel settings below /proc/sys; those of the network stack belong to the calling thread's network namespace.</summary>
public static class Sysctl
{
    /// <summary>
    /// How long connection tracking remembers a connection of which one end has closed its half and waits for the answer (<c>nc -N</c>).
    /// </summary>
    public const string HalfClosed = "net/netfilter/nf_conntrack_tcp_timeout_close_wait";

    /// <summary>As long as an idle one (nf_conntrack_tcp_timeout_established); the kernel would forget it after a minute.</summary>
    public const string HalfClosedSeconds = "432000";

    /// <summary>
    /// 1: conntrack accepts TCP segments outside the window. Otherwise they are not translated, and their receiver resets the connection.
    /// </summary>
    private const string AnyTcpWindow = "net/netfilter/nf_conntrack_tcp_be_liberal";

    /// <summary>Conntrack's settings in a container or network that translates VIPs. They exist once a rule uses conntrack.</summary>
    public static readonly IReadOnlyList<(string Name, string Value)> ForNat = [(HalfClosed, HalfClosedSeconds), (AnyTcpWindow, "1")];

    /// <summary>Writes a value unless it is there already.</summary>
    /// <param name="name">Below /proc/sys, with slashes: <c>net/ipv4/ip_forward</c>.</param>
    /// <returns>True when the value changed.</returns>
    /// <exception cref="IOException">The setting does not exist or may not be written.</exception>
    public static bool Write(string name, string value)
    {
        // /proc/sys/net follows the opening thread's namespace (proc_sys_net uses current), not the process's.
        var path = "/proc/sys/" + name;
        if (File.ReadAllText(path).Trim() == value)
            return false;
        File.WriteAllText(path, value);
        return true;
    }

    /// <returns>The value, or null when the kernel has no such setting.</returns>
    public static unsafe string? Read(string name)
    {
        // Three system calls where File.ReadAllText makes seven: a comparison reads about thirty settings for each network.
        const int page = 4096;
        var fd = Libc.Open("/proc/sys/" + name, Libc.O_RDONLY | Libc.O_CLOEXEC, 0);
        if (fd < 0)
            return null;
        var value = stackalloc byte[page];
        var length = Libc.ReadFd(fd, value, page);
        Libc.Close(fd);
        return length < 0 ? null : Encoding.UTF8.GetString(value, (int)length).Trim();
    }
}
