using System.Net.Sockets;

namespace OverlayNet.Kernel;

/// <summary>HTTP over a unix socket, as daemons on one host speak it.</summary>
public static class UnixHttp
{
    /// <summary>Connects to a socket's path, whatever host a request names.</summary>
    public static SocketsHttpHandler Handler(string path) => new()
    {
        UseProxy = false,
        UseCookies = false,
        AllowAutoRedirect = false,
        ConnectCallback = (_, cancellation) => SocketStreams.ConnectAsync(new UnixDomainSocketEndPoint(path), cancellation),
    };
}
