using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Capture.Decode;

/// <summary>An address and a port. It has no reference, so the garbage collector need not follow the tables that are full of it.</summary>
internal readonly record struct SocketEnd
{
    // Each packet is looked up in several tables.
    private readonly int _hash;
    private readonly ushort _port;
    private readonly bool _isIp6;
    private readonly ulong _first, _second;

    public SocketEnd(IPAddress address, int port)
    {
        Span<ulong> words = [0, 0];
        address.TryWriteBytes(MemoryMarshal.AsBytes(words), out _);
        (_first, _second, _port, _isIp6) = (words[0], words[1], (ushort)port, address.AddressFamily == AddressFamily.InterNetworkV6);
        _hash = HashCode.Combine(_first, _second, port);
    }

    public IPAddress Address => new(MemoryMarshal.AsBytes([_first, _second])[..(_isIp6 ? 16 : 4)]);

    public int Port => _port;

    public override int GetHashCode() => _hash;

    public override string ToString() => new IPEndPoint(Address, Port).ToString();
}

/// <summary>One direction of a connection.</summary>
internal readonly record struct Flow(PortProtocol Protocol, SocketEnd From, SocketEnd To)
{
    public Flow Reversed => new(Protocol, To, From);
}
