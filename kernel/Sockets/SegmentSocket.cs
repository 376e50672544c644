using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace OverlayNet.Kernel;

/// <summary>
/// Sees the TCP segments that leave a namespace from some addresses, and sends segments from any address through its routes and filters.
/// Not thread-safe.
/// </summary>
public sealed class SegmentSocket : IDisposable
{
    private const int BufferBytes = 32 << 20, HeaderBytes = 80;
    private const short AllProtocols = 3;
    private readonly HashSet<IPAddress> _sources;
    private readonly Dictionary<AddressFamily, Socket> _senders = [];
    private readonly Socket _tap;

    /// <summary>Opens the sockets in the calling thread's namespace.</summary>
    /// <param name="priority">Of the packets that it sends (SO_PRIORITY).</param>
    /// <exception cref="SocketException">The kernel refused.</exception>
    public unsafe SegmentSocket(IEnumerable<IPAddress> sources, int priority)
    {
        _sources = [.. sources];
        _tap = new Socket(AddressFamily.Packet, SocketType.Dgram, (ProtocolType)IPAddress.HostToNetworkOrder(AllProtocols));
        try
        {
            var filter = SocketFilter.OutgoingFrom(_sources, HeaderBytes);
            fixed (SocketFilterInstruction* instructions = filter)
            {
                // struct sock_fprog.
                ReadOnlySpan<nint> program = [filter.Length, (nint)instructions];
                _tap.SetRawSocketOption(Libc.SOL_SOCKET, Libc.SO_ATTACH_FILTER, MemoryMarshal.AsBytes(program));
            }
            Set(_tap, Libc.SO_RCVBUFFORCE, BufferBytes);
            foreach (var family in _sources.Select(source => source.AddressFamily).Distinct())
            {
                var sender = _senders[family] = new Socket(family, SocketType.Raw, ProtocolType.Raw) { Blocking = false };
                Set(sender, Libc.SO_SNDBUFFORCE, BufferBytes);
                Set(sender, Libc.SO_PRIORITY, priority);
            }
        }
        catch
        {
            Dispose();
            throw;
        }

        static void Set(Socket socket, int option, int value) =>
            socket.SetRawSocketOption(Libc.SOL_SOCKET, option, BitConverter.GetBytes(value));
    }

    /// <param name="segment">Null: the packet was something else.</param>
    /// <returns>False: no packet has left in time.</returns>
    public bool TryReceive(TimeSpan timeout, out TcpSegment? segment)
    {
        Span<byte> packet = stackalloc byte[HeaderBytes];
        var isThere = _tap.Poll(timeout, SelectMode.SelectRead);
        segment = isThere && TcpSegment.Parse(packet[.._tap.Receive(packet)]) is { } parsed && _sources.Contains(parsed.Source.Address)
            ? parsed
            : null;
        return isThere;
    }

    /// <returns>False: there is no route, or a filter has dropped it.</returns>
    public bool TrySend(TcpSegment segment)
    {
        try
        {
            return _senders[segment.Source.AddressFamily].SendTo(segment.ToPacket(), new IPEndPoint(segment.Destination.Address, 0)) > 0;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    /// <summary>Blocks for an RCU grace period.</summary>
    public void Dispose()
    {
        foreach (var socket in _senders.Values.Append(_tap))
            socket.Dispose();
    }
}
