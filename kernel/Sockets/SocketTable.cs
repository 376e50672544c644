using System.Globalization;
using System.Net;

namespace OverlayNet.Kernel;

/// <summary>A socket that waits for packets of its own: a TCP listener, or a UDP socket that is bound and not connected.</summary>
/// <param name="Address">What it is bound to; the unspecified address: every one.</param>
/// <param name="Inode">By which its process is found.</param>
/// <param name="Queued">Of a listener: connections that wait to be taken; else octets.</param>
public sealed record ListeningSocket(IPAddress Address, int Port, uint Inode, int Queued = 0)
{
    public bool Takes(IPAddress destination) => Address.Equals(destination)
        || Address.Equals(IPAddress.Any) && destination.AddressFamily == System.Net.Sockets.AddressFamily.InterNetwork
        // A socket on :: takes IPv4 too, unless it was told not to, which the table does not say.
        || Address.Equals(IPAddress.IPv6Any);
}

/// <summary>Who waits for packets in a network namespace, from <c>/proc/net/tcp</c> and its kin.</summary>
public static class SocketTable
{
    // Of a TCP socket: TCP_LISTEN; of a UDP socket that is not connected: TCP_CLOSE (net/tcp_states.h).
    private const string Listening = "0A", Unconnected = "07";

    // Listening sockets come first, and a busy host has very many others.
    public static IReadOnlyList<ListeningSocket> Tcp(NetworkNamespace netns) => Read(netns, "tcp",
        lines => Parse(lines.TakeWhile((line, index) => index == 0 || Fields(line) is [_, _, _, Listening, ..]), Listening));

    public static IReadOnlyList<ListeningSocket> Udp(NetworkNamespace netns) => Read(netns, "udp", lines => Parse(lines, Unconnected));

    /// <summary>The process that has a socket open, as <c>name (pid N)</c>; null: none, as with sockets of the kernel's own.</summary>
    public static string? OwnerOf(uint inode) =>
        ProcessOf(inode) is { } process ? string.Create(CultureInfo.InvariantCulture, $"{process.Name} (pid {process.Pid})") : null;

    /// <summary>The same, in parts. It reads the descriptors of all processes, which is slow on a busy host.</summary>
    public static (string Name, int Pid)? ProcessOf(uint inode) =>
        ForeignSockets.Find(new HashSet<uint> { inode }).TryGetValue(inode, out var holder)
        && ProcessTable.NameOf(holder.ProcessId) is { } name ? (name, holder.ProcessId) : null;

    /// <summary>Pure.</summary>
    /// <param name="table">Lines as in <c>/proc/net/tcp</c> (Documentation/networking/proc_net_tcp.rst).</param>
    public static IEnumerable<ListeningSocket> Parse(IEnumerable<string> table, string state) => table.Skip(1)
        .Select(Fields)
        .Where(fields => fields.Length > 9 && fields[3] == state)
        .Select(fields => (Local: fields[1].Split(':'), Queue: fields[4].Split(':')[^1], Inode: fields[9]))
        .Where(entry => entry.Local.Length == 2)
        .Select(entry => new ListeningSocket(Address(entry.Local[0]),
            int.Parse(entry.Local[1], NumberStyles.HexNumber, CultureInfo.InvariantCulture), uint.Parse(entry.Inode, NumberStyles.None,
                CultureInfo.InvariantCulture),
            int.Parse(entry.Queue, NumberStyles.HexNumber, CultureInfo.InvariantCulture)));

    private static string[] Fields(string line) => line.Split(' ', StringSplitOptions.RemoveEmptyEntries);

    private static List<ListeningSocket> Read(NetworkNamespace netns, string protocol,
        Func<IEnumerable<string>, IEnumerable<ListeningSocket>> parse) => netns.Run(() =>
            ((string[])[$"/proc/thread-self/net/{protocol}", $"/proc/thread-self/net/{protocol}6"]).Where(File.Exists)
                .SelectMany(path => parse(File.ReadLines(path))).ToList());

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
