using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace OverlayNet.Kernel;

/// <summary>The process at the other end of a unix socket, as of its connect or listen (SO_PEERCRED, unix(7)).</summary>
/// <param name="Pid">0: it is in a PID namespace that this process cannot see.</param>
public readonly record struct PeerCredentials(int Pid, uint Uid)
{
    private const int SolSocket = 1, SoPeerCred = 17;

    /// <exception cref="SocketException">The socket is not connected.</exception>
    public static PeerCredentials Of(Socket socket)
    {
        Span<uint> ucred = stackalloc uint[3];
        socket.GetRawSocketOption(SolSocket, SoPeerCred, MemoryMarshal.AsBytes(ucred));
        return new((int)ucred[0], ucred[1]);
    }
}
