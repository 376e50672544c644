using System.Buffers.Binary;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Firewall;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>
/// Measures loss with TCP SYNs to a closed port, each of which a node answers with a reset. Unlike pings, they are not rate-limited, and
/// their source ports spread them over all members of a bond or an ECMP group.
/// </summary>
internal static class LossProbe
{
    /// <summary>With 5 % loss, fewer than <see cref="MinLost"/> of them are lost in 1 of 30,000 measurements.</summary>
    public const int Count = 300, MinLost = 3;

    /// <summary>The discard port (RFC 863), on which nothing listens in a network's namespace.</summary>
    public const int Port = 9;

    // Below the ephemeral ports, which the node's health checks and published ports use.
    private const int FirstSourcePort = 20_000, HeaderLength = 20, ReceiveBuffer = 4 << 20;
    private const byte Syn = 0x02;
    private static readonly TimeSpan Timeout = TimeSpan.FromMilliseconds(500);

    /// <returns>How many of <see cref="Count"/> packets got no reply.</returns>
    public static int Measure(NetworkNamespace netns, IPAddress source, IPAddress destination)
    {
        // Not connected: that would give all packets one flow hash.
        using var socket = netns.Run(() => new Socket(destination.AddressFamily, SocketType.Raw, ProtocolType.Tcp));
        socket.SetRawSocketOption(Libc.SOL_SOCKET, Libc.SO_RCVBUFFORCE, BitConverter.GetBytes(ReceiveBuffer));
        socket.Blocking = false;
        var (first, answered, buffer) = (Random.Shared.Next(int.MaxValue - Count), new HashSet<int>(), new byte[128]);
        if (!Succeeds(() => socket.Bind(new IPEndPoint(source, 0))))
            return Count;
        for (var i = 0; i < Count; i++)
        {
            var segment = Segment(source, destination, FirstSourcePort + (first + i) % 10_000, first + i);
            Succeeds(() => socket.SendTo(segment, new IPEndPoint(destination, 0)));
            if (i % 4 == 3)
                Receive(TimeSpan.FromMilliseconds(2));
        }
        Receive(Timeout);
        return Count - answered.Count;

        void Receive(TimeSpan time)
        {
            // What has arrived counts, however late this thread gets to read it.
            for (var (watch, late) = (Stopwatch.StartNew(), 0); answered.Count < Count && late < 10_000; late += watch.Elapsed > time ? 1
                : 0)
            {
                var length = socket.Receive(buffer, SocketFlags.None, out var error);
                if (error == SocketError.WouldBlock)
                {
                    if (watch.Elapsed > time)
                        return;
                    socket.Poll(TimeSpan.FromMilliseconds(1), SelectMode.SelectRead);
                }
                // A raw IPv4 socket delivers the IP header too.
                var start = destination.AddressFamily == AddressFamily.InterNetwork ? (buffer[0] & 15) * 4 : 0;
                if (length >= start + HeaderLength && BinaryPrimitives.ReadUInt16BigEndian(buffer.AsSpan(start)) == Port
                    && BinaryPrimitives.ReadInt32BigEndian(buffer.AsSpan(start + 8)) - 1 - first is >= 0 and < Count and var index)
                    answered.Add(index);
            }
        }
    }

    private static byte[] Segment(IPAddress source, IPAddress destination, int sourcePort, int sequence)
    {
        var tcp = new byte[HeaderLength];
        BinaryPrimitives.WriteUInt16BigEndian(tcp, (ushort)sourcePort);
        BinaryPrimitives.WriteUInt16BigEndian(tcp.AsSpan(2), Port);
        BinaryPrimitives.WriteInt32BigEndian(tcp.AsSpan(4), sequence);
        (tcp[12], tcp[13], tcp[14]) = (HeaderLength / 4 << 4, Syn, 0xff);
        var sum = InternetChecksum.PseudoHeader(source, destination, HeaderLength, FilteredPacket.Tcp);
        BinaryPrimitives.WriteUInt16BigEndian(tcp.AsSpan(16), InternetChecksum.Finish(InternetChecksum.Add(sum, tcp)));
        return tcp;
    }

    private static bool Succeeds(Action action)
    {
        try
        {
            action();
            return true;
        }
        catch (SocketException)
        {
            // A packet that cannot be sent is lost.
            return false;
        }
    }
}
