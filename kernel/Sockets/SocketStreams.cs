using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Kernel;

public static class SocketStreams
{
    /// <summary>Connects to a TCP or unix socket. The stream owns the connection.</summary>
    public static async ValueTask<Stream> ConnectAsync(EndPoint target, CancellationToken cancel)
    {
        var socket = target is UnixDomainSocketEndPoint
            ? new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified)
            : new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(target, cancel);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
