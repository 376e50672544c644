using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>
/// Something that is tried until it works, or has failed for a moment: neither a packet that a busy machine loses nor a change
/// that is just being applied is a fault.
/// </summary>
internal static class Attempt
{
    // Each has more time than the one before, for answers that come late.
    private static readonly TimeSpan[] Tries = [TimeSpan.FromMilliseconds(100), TimeSpan.FromMilliseconds(200),
        TimeSpan.FromMilliseconds(400)];

    /// <summary>What passes within it is not said.</summary>
    public static TimeSpan Moment { get; } = Tries.Aggregate((one, other) => one + other);

    /// <summary>Opens a TCP connection and closes it again, to see what a client would see.</summary>
    /// <param name="source">Null: whatever the kernel chooses.</param>
    /// <returns>Null: connected.</returns>
    public static SocketError? Connect(NetworkNamespace netns, IPAddress? source, IPAddress address, int port)
    {
        SocketError? outcome = null;
        return Succeeds(timeout => (outcome = Once(netns, source, address, port, timeout)) is null) ? null : outcome;
    }

    /// <summary>Whether a TCP segment comes back, be it a refusal.</summary>
    public static bool IsAnswered(NetworkNamespace netns, IPAddress source, IPAddress address, int port) =>
        Succeeds(timeout => Once(netns, source, address, port, timeout) is null or SocketError.ConnectionRefused);

    /// <summary>Whether an address answers echo requests of a size.</summary>
    public static bool Echo(NetworkNamespace netns, IPAddress source, IPAddress address, int octets) =>
        Succeeds(timeout => EchoProbe.Send(netns, source, address, octets, timeout) is not null);

    /// <param name="attempt">Tries once, within a time.</param>
    public static bool Succeeds(Func<TimeSpan, bool> attempt)
    {
        foreach (var timeout in Tries)
        {
            var watch = Stopwatch.StartNew();
            if (attempt(timeout))
                return true;
            // A refusal comes at once: what it is about may be starting.
            if (timeout - watch.Elapsed is { Ticks: > 0 } rest)
                Thread.Sleep(rest);
        }
        return false;
    }

    /// <inheritdoc cref="Connect"/>
    public static SocketError? Once(NetworkNamespace netns, IPAddress? source, IPAddress address, int port, TimeSpan timeout,
        int sourcePort = 0)
    {
        using var socket = NamespaceSocket.Open(netns, address.AddressFamily, tcp: true);
        try
        {
            if (source is not null)
                socket.Bind(new IPEndPoint(source, sourcePort));
        }
        catch (SocketException e)
        {
            // It has lost its address.
            return e.SocketErrorCode;
        }
        return BoundedConnect.To(socket, new IPEndPoint(address, port), timeout)
            ?? (IsCloseAcknowledged(socket, timeout) ? null : SocketError.TimedOut);
    }

    /// <summary>Tests the path after the handshake. The server's kernel acknowledges a FIN, whatever its program does.</summary>
    private static bool IsCloseAcknowledged(Socket socket, TimeSpan timeout)
    {
        // TCP_INFO starts with the state (linux/tcp.h).
        const int tcpInfo = 11, finWait1 = 4;
        Span<byte> state = stackalloc byte[1];
        try
        {
            socket.Shutdown(SocketShutdown.Send);
            for (var watch = Stopwatch.StartNew(); ; Thread.Sleep(2))
            {
                var isLate = watch.Elapsed > timeout;
                socket.GetRawSocketOption((int)ProtocolType.Tcp, tcpInfo, state);
                if (state[0] != finWait1 || isLate)
                    return state[0] != finWait1;
            }
        }
        catch (SocketException)
        {
            // The server has reset the connection.
            return true;
        }
    }
}
