using System.Diagnostics;
using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Kernel;

/// <summary>One ICMP or ICMPv6 echo inside a namespace: does that address answer, and with packets of that size?</summary>
public static class EchoProbe
{
    private const int IpProtoIpv6 = 41, Ipv6DontFragment = 62;

    /// <param name="packetOctets">Size of the whole IP packet; it must not be fragmented on the way.</param>
    /// <returns>The round trip; null when no answer came in time, or the packet was too large to leave.</returns>
    public static TimeSpan? Send(NetworkNamespace netns, IPAddress source, IPAddress destination, int packetOctets, TimeSpan timeout,
        ushort? identifier = null)
    {
        var v6 = destination.AddressFamily == AddressFamily.InterNetworkV6;
        using var socket = netns.Run(
            () => new Socket(destination.AddressFamily, SocketType.Raw, v6 ? ProtocolType.IcmpV6 : ProtocolType.Icmp));
        if (v6)
            socket.SetRawSocketOption(IpProtoIpv6, Ipv6DontFragment, BitConverter.GetBytes(1));
        else
            socket.DontFragment = true;
        identifier ??= (ushort)Random.Shared.Next(1 << 16);
        var packet = EchoMessage.Request(v6, identifier.Value, sequence: 0, packetOctets);
        var watch = Stopwatch.StartNew();
        try
        {
            socket.Bind(new IPEndPoint(source, 0));
            socket.Connect(new IPEndPoint(destination, 0));
            socket.Send(packet);
            var buffer = new byte[packetOctets + EchoMessage.MaxHeaderBytes];
            while (watch.Elapsed < timeout)
            {
                socket.ReceiveTimeout = Math.Max(1, (int)(timeout - watch.Elapsed).TotalMilliseconds);
                if (EchoMessage.SequenceOfReply(v6, identifier.Value, buffer.AsSpan(0, socket.Receive(buffer))) is not null)
                    return watch.Elapsed;
            }
        }
        catch (SocketException)
        {
            // Timed out, without a route, unreachable, or larger than the path's MTU: in any case no answer.
        }
        return null;
    }
}
