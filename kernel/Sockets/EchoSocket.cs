using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Kernel;

/// <summary>Sends many ICMP or ICMPv6 echo requests without waiting, and tells their replies apart by sequence number.</summary>
public sealed class EchoSocket : IDisposable
{
    private const int BufferBytes = 4 << 20;

    private readonly ProbeSocket _socket;
    private readonly bool _v6;
    private readonly ushort _identifier;

    /// <summary>Opens the socket in the calling thread's namespace.</summary>
    /// <param name="source">May be the unspecified address.</param>
    /// <exception cref="KernelException">The namespace does not have the source address.</exception>
    public EchoSocket(IPAddress source, ushort identifier)
    {
        (_v6, _identifier) = (source.AddressFamily == AddressFamily.InterNetworkV6, identifier);
        _socket = ProbeSocket.From(source, Libc.SOCK_RAW, (int)(_v6 ? ProtocolType.IcmpV6 : ProtocolType.Icmp));
        _socket.SetBuffers(BufferBytes);
    }

    /// <param name="packetOctets">The size of the whole IP packet; 0: the smallest.</param>
    public void Send(IPAddress destination, ushort sequence, int packetOctets = 0) =>
        _socket.Send(EchoMessage.Request(_v6, _identifier, sequence, packetOctets), ProbeSocket.AddressOf(destination, 0));

    /// <returns>The sequence numbers of the replies since the last call.</returns>
    public List<ushort> ReadReplies()
    {
        var sequences = new List<ushort>();
        Span<byte> buffer = stackalloc byte[EchoMessage.MaxHeaderBytes];
        while (_socket.Receive(buffer) is [_, ..] packet)
        {
            if (EchoMessage.SequenceOfReply(_v6, _identifier, packet) is { } sequence)
                sequences.Add(sequence);
        }

        return sequences;
    }

    public void Dispose() => _socket.Dispose();
}
