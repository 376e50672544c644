using System.Net;
using System.Runtime.InteropServices;

namespace OverlayNet.Kernel;

/// <summary>One attempt at a TCP connection that nobody waits for. A refusal is an answer too: it comes from the other kernel.</summary>
public sealed unsafe class ConnectProbe : IDisposable
{
    private const int IsConnected = 106, ConnectionRefused = 111;

    private readonly ProbeSocket _socket;
    private readonly byte[] _destination;
    private bool _isAnswered;

    /// <summary>Sends the SYN from the calling thread's namespace.</summary>
    /// <exception cref="KernelException">The namespace does not have the source address.</exception>
    public ConnectProbe(IPAddress source, IPAddress destination, int port)
    {
        (_socket, _destination) = (ProbeSocket.From(source, Libc.SOCK_STREAM, 0), ProbeSocket.AddressOf(destination, port));
        _isAnswered = Connect();
    }

    public bool IsAnswered() => _isAnswered = _isAnswered || Connect();

    public void Dispose() => _socket.Dispose();

    // On a socket that is connecting, connect(2) reports how far the attempt has come.
    private bool Connect()
    {
        fixed (byte* address = _destination)
        {
            return Libc.Connect(_socket.Fd, address, (uint)_destination.Length) == 0
                || Marshal.GetLastPInvokeError() is IsConnected or ConnectionRefused;
        }
    }
}
