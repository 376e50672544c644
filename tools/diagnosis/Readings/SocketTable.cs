using System.Globalization;
using System.Net;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>A socket that waits for packets of its own: a TCP listener, or a UDP socket that is bound and not connected.</summary>
/// <param name="Address">What it is bound to; the unspecified address: every one.</param>
/// <param name="Inode">By which its process is found.</param>
/// <param name="Queued">Of a listener: connections that wait to be taken; else octets.</param>
internal sealed record WaitingSocket(IPAddress Address, int Port, long Inode, int Queued = 0)
{
    public bool Takes(IPAddress destination) => Address.Equals(destination)
        || Address.Equals(IPAddress.Any) && destination.AddressFamily == System.Net.Sockets.AddressFamily.InterNetwork
        // A socket on :: takes IPv4 too, unless it was told not to, which the table does not say.
        || Address.Equals(IPAddress.IPv6Any);
}

/// <summary>Who waits for packets in a network namespace, from <c>/proc/net/tcp</c> and its kin.</summary>
internal static class SocketTable
{
    // Of a TCP socket: TCP_LISTEN; of a UDP socket that is not connected: TCP_CLOSE (net/tcp_states.h).
    private const string Listening = "0A", Unconnected = "07";

    public static IReadOnlyList<WaitingSocket> Tcp(NetworkNamespace netns) => Read(netns, Listening, "tcp", "tcp6");

    public static IReadOnlyList<WaitingSocket> Udp(NetworkNamespace netns) => Read(netns, Unconnected, "udp", "udp6");

    /// <summary>The process that has a socket open, as <c>name (pid N)</c>; null: none, as with sockets of the kernel's own.</summary>
    public static string? OwnerOf(long inode) =>
        ProcessOf(inode) is { } process ? string.Create(CultureInfo.InvariantCulture, $"{process.Name} (pid {process.Pid})") : null;

    /// <inheritdoc cref="OwnerOf"/>
    public static (string Name, int Pid)? ProcessOf(long inode)
    {
        var link = string.Create(CultureInfo.InvariantCulture, $"socket:[{inode}]");
        foreach (var process in Directory.EnumerateDirectories("/proc").Where(path => char.IsAsciiDigit(path[^1])))
        {
            try
            {
                if (new DirectoryInfo($"{process}/fd").EnumerateFiles().Any(file => file.LinkTarget == link))
                    return (File.ReadAllText($"{process}/comm").Trim(), int.Parse(Path.GetFileName(process), CultureInfo.InvariantCulture));
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // It has ended meanwhile.
            }
        }
        return null;
    }

    /// <summary>Pure.</summary>
    /// <param name="table">Lines as in <c>/proc/net/tcp</c> (Documentation/networking/proc_net_tcp.rst).</param>
    public static IEnumerable<WaitingSocket> Parse(IEnumerable<string> table, string state) => table.Skip(1)
        .Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))
        .Where(fields => fields.Length > 9 && fields[3] == state)
        .Select(fields => (Local: fields[1].Split(':'), Queue: fields[4].Split(':')[^1], Inode: fields[9]))
        .Where(entry => entry.Local.Length == 2)
        .Select(entry => new WaitingSocket(Address(entry.Local[0]),
            int.Parse(entry.Local[1], NumberStyles.HexNumber, CultureInfo.InvariantCulture), long.Parse(entry.Inode, NumberStyles.None,
                CultureInfo.InvariantCulture),
            int.Parse(entry.Queue, NumberStyles.HexNumber, CultureInfo.InvariantCulture)));

    private static List<WaitingSocket> Read(NetworkNamespace netns, string state, params string[] tables) => netns.Run(() =>
        tables.Select(table => $"/proc/thread-self/net/{table}").Where(File.Exists)
            .SelectMany(path => Parse(File.ReadAllLines(path), state)).ToList());

    /// <summary>Words of 32 bits, each in the machine's byte order.</summary>
    private static IPAddress Address(string hexadecimal)
    {
        var octets = Convert.FromHexString(hexadecimal);
        if (BitConverter.IsLittleEndian)
        {
            for (var at = 0; at < octets.Length; at += 4)
                octets.AsSpan(at, 4).Reverse();
        }
        var address = new IPAddress(octets);
        return address.Unmapped();
    }
}
