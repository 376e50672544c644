using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>Client sockets inside a network namespace.</summary>
internal static class NamespaceSocket
{
    public static IPAddress AnyLike(IPAddress address) =>
        address.AddressFamily == AddressFamily.InterNetwork ? IPAddress.Any : IPAddress.IPv6Any;

    /// <summary>The source address that the kernel chooses. Nothing is sent.</summary>
    /// <returns>Null: there is no route.</returns>
    public static IPAddress? SourceFor(NetworkNamespace netns, IPAddress destination)
    {
        using var socket = Open(netns, destination.AddressFamily, tcp: false);
        return BoundedConnect.To(socket, new IPEndPoint(destination, 1), TimeSpan.Zero) is null
            ? ((IPEndPoint)socket.LocalEndPoint!).Address
            : null;
    }

    /// <param name="user">The owner that firewall rules and routing rules see.</param>
    public static Socket Open(NetworkNamespace netns, AddressFamily family, bool tcp, uint user = 0) => netns.Run(() =>
    {
        // Loading the code for sockets reads files that the other user may have no access to.
        Socket Create() => new(family, tcp ? SocketType.Stream : SocketType.Dgram, tcp ? ProtocolType.Tcp : ProtocolType.Udp);
        var socket = Create();
        if (user == 0)
            return socket;
        socket.Dispose();
        var before = Libc.SetFileSystemUser(user);
        try
        {
            return Create();
        }
        finally
        {
            _ = Libc.SetFileSystemUser(before);
        }
    });
}
