using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Dns;

/// <summary>A new client that may turn out to have name servers of its own. Its external names wait until that is known.</summary>
/// <param name="OpenResolver">Completes when it is known. Null: this server's upstreams answer the client.</param>
public sealed record PendingClient(IPAddress Address, Func<SocketType, Task<ClientResolver?>> OpenResolver);
