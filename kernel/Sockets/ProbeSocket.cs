using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace OverlayNet.Kernel;

/// <summary>
/// A non-blocking socket for probes, in the namespace of the thread that opens it. Nothing waits on it: its owner sends, and later
/// reads what has arrived. A lost probe is normal, so only opening throws.
/// </summary>
internal sealed unsafe class ProbeSocket : IDisposable
{
    /// <exception cref="KernelException">The kernel refused.</exception>
    public ProbeSocket(int domain, int type, int protocol, ReadOnlySpan<byte> localAddress)
    {
        Fd = Libc.Socket(domain, type | Libc.SOCK_CLOEXEC | Libc.SOCK_NONBLOCK, protocol);
        if (Fd < 0)
            throw Libc.Failure("open a probe socket");
        fixed (byte* address = localAddress)
        {
            if (Libc.Bind(Fd, address, (uint)localAddress.Length) == 0)
                return;
        }

        var failure = Libc.Failure("bind a probe socket");
        Dispose();
        throw failure;
    }

    public int Fd { get; private set; }

    /// <inheritdoc cref="ProbeSocket(int, int, int, ReadOnlySpan{byte})"/>
    public static ProbeSocket From(IPAddress source, int type, int protocol) =>
        new(source.AddressFamily == AddressFamily.InterNetworkV6 ? Libc.AF_INET6 : Libc.AF_INET, type, protocol, AddressOf(source, 0));

    /// <summary>A struct sockaddr_in or sockaddr_in6.</summary>
    public static byte[] AddressOf(IPAddress address, int port)
    {
        var v6 = address.AddressFamily == AddressFamily.InterNetworkV6;
        var bytes = new byte[v6 ? 28 : 16];
        MemoryMarshal.Write(bytes, (ushort)(v6 ? Libc.AF_INET6 : Libc.AF_INET));
        BinaryPrimitives.WriteUInt16BigEndian(bytes.AsSpan(2), (ushort)port);
        address.TryWriteBytes(bytes.AsSpan(v6 ? 8 : 4), out _);
        return bytes;
    }

    /// <summary>Makes room for a round of full-size probes and their replies.</summary>
    public void SetBuffers(int bytes)
    {
        _ = Libc.SetSockOpt(Fd, Libc.SOL_SOCKET, Libc.SO_RCVBUFFORCE, &bytes, sizeof(int));
        _ = Libc.SetSockOpt(Fd, Libc.SOL_SOCKET, Libc.SO_SNDBUFFORCE, &bytes, sizeof(int));
    }

    public void SetFilter(ReadOnlySpan<SocketFilterInstruction> filter)
    {
        fixed (SocketFilterInstruction* instructions = filter)
        {
            // struct sock_fprog.
            var program = stackalloc nint[] { filter.Length, (nint)instructions };
            _ = Libc.SetSockOpt(Fd, Libc.SOL_SOCKET, Libc.SO_ATTACH_FILTER, program, 2 * (uint)sizeof(nint));
        }
    }

    public void Send(ReadOnlySpan<byte> payload, ReadOnlySpan<byte> destination)
    {
        fixed (byte* data = payload, address = destination)
            _ = Libc.SendTo(Fd, data, (nuint)payload.Length, 0, address, (uint)destination.Length);
    }

    /// <returns>The start of the next packet, as far as it fits; empty: none is waiting.</returns>
    public ReadOnlySpan<byte> Receive(Span<byte> buffer)
    {
        fixed (byte* data = buffer)
            return buffer[..(int)Math.Max(0, Libc.Recv(Fd, data, (nuint)buffer.Length, 0))];
    }

    public void Dispose()
    {
        if (Fd >= 0)
            _ = Libc.Close(Fd);
        Fd = -1;
    }
}
