using System.Net;

namespace OverlayNet.Dns;

/// <summary>
/// One name of a container on a network of this node that is not an overlay network, such as a Docker bridge. For redirected clients in
/// the same subnet, it hides overlay containers with that name.
/// </summary>
/// <param name="Addresses">The container's addresses on that network.</param>
public sealed record DnsNeighbour(string Name, IReadOnlyList<IPAddress> Addresses)
{
    /// <summary>The name for a network that has members on other hosts, whose names only the clients' resolver knows.</summary>
    public const string Unlisted = "*";

    /// <summary>For a link's alias: the address of the only client that sees the name.</summary>
    public IPAddress? OnlyFor { get; init; }
}
