using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Dns;

/// <summary>The resolver that a client meant to ask before its query was redirected to this server: Docker's, in a container.</summary>
/// <param name="Socket">Not connected yet; reaches <paramref name="Server"/>. The receiver closes it.</param>
/// <param name="Server">Where the resolver listens.</param>
/// <param name="HasOwnUpstreams">The client chose the servers for external names, so this server's upstreams are no substitute.</param>
/// <param name="HasOtherNetworks">The client is also on networks whose names only that resolver knows.</param>
public sealed record ClientResolver(Socket Socket, IPEndPoint Server, bool HasOwnUpstreams, bool HasOtherNetworks);

/// <summary>Opens a socket to the resolver of the client at an address of one network.</summary>
/// <returns>Null: the client has no resolver that may be asked.</returns>
public delegate Task<ClientResolver?> OpenClientResolver(IPAddress client, SocketType type);
