using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Dns;

/// <summary>The resolver that a client meant to ask before its query was redirected to this server: Docker's or podman's.</summary>
/// <param name="Socket">Not connected yet; reaches <paramref name="Servers"/>. The receiver closes it. Null: none is running.</param>
/// <param name="Servers">Where it listens. A query goes to the next if one fails.</param>
/// <param name="Upstreams">Who answers the client's external names.</param>
/// <param name="HasOtherNetworks">The client is also on networks whose names only that resolver knows.</param>
public sealed record ClientResolver(Socket? Socket, IReadOnlyList<IPEndPoint> Servers, ClientUpstreams Upstreams, bool HasOtherNetworks)
{
    /// <summary>The source address of queries to a server on a loopback address; null: the kernel chooses.</summary>
    public IPAddress? LoopbackSource { get; init; }

    /// <summary>The client's addresses on those other networks.</summary>
    public IReadOnlyList<(IPAddress Address, int PrefixLength)> OtherAddresses { get; init; } = [];

    /// <summary>The names on those networks are among the server's <see cref="DnsNeighbour"/>s.</summary>
    public bool HasListedNeighbours { get; init; }

    /// <summary>It passes on the first error of the host's servers, where the host itself would ask the next server.</summary>
    public bool StopsAtFirstError { get; init; }

    /// <summary>One of those networks leads outside, so external names are forwarded even if the overlay networks are internal.</summary>
    public bool ReachesOutside { get; init; }
}

/// <summary>The servers that a redirected client's external names go to.</summary>
public enum ClientUpstreams
{
    /// <summary>The host's, through the client's resolver. This server's upstreams substitute while that resolver is not running.</summary>
    Host,

    /// <summary>Servers that the client chose, through its resolver. There is no substitute.</summary>
    Own,

    /// <summary>This server's. The client's resolver counts only for its own records.</summary>
    Node,

    /// <summary>Unknown: the client's resolver counts for the names that it finds, and this server's upstreams for the others.</summary>
    Either,
}

/// <summary>Opens a socket to the resolver of the client at an address of one network.</summary>
/// <returns>Null: the client has no resolver that may be asked.</returns>
public delegate Task<ClientResolver?> OpenClientResolver(IPAddress client, SocketType type);
