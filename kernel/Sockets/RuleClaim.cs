using System.Net.Sockets;

namespace OverlayNet.Kernel;

/// <summary>
/// Tells other daemons in a network namespace that a node's firewall rules are in use and not a stale copy. The claim is an abstract Unix
/// socket named after the node: such a name belongs to one namespace, stays while the process is frozen, and is never saved. All methods
/// work in the calling thread's namespace. Not thread-safe.
/// </summary>
public sealed class RuleClaim : IDisposable
{
    private Socket? _socket;

    /// <summary>Claims a node's rules, unless somebody has. Call it again later: that may be a predecessor that is still ending.</summary>
    /// <param name="node">Its short id.</param>
    public void Hold(string node)
    {
        if (_socket is not null)
            return;
        var socket = Open();
        try
        {
            socket.Bind(NameOf(node));
            _socket = socket;
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            socket.Dispose();
        }
    }

    public static bool IsHeld(string node)
    {
        using var socket = Open();
        try
        {
            socket.Connect(NameOf(node));
            return true;
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.ConnectionRefused)
        {
            return false;
        }
    }

    public void Dispose() => _socket?.Dispose();

    private static Socket Open() => new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);

    private static UnixDomainSocketEndPoint NameOf(string node) => new($"\0overlaynet-tables-{node}");
}
