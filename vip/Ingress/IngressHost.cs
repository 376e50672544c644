using System.Net;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Ingress;

/// <summary>What publishing ports has to know about the host.</summary>
/// <param name="Owner">Tells this node's tables from those of another daemon on the same host.</param>
public sealed record IngressHost(string Owner)
{
    /// <summary>Path of the host's network namespace.</summary>
    public string Netns { get; init; } = "/proc/self/ns/net";

    /// <summary>The host's resolvers. Their sockets do not hold a port, and no published port captures their queries.</summary>
    public IReadOnlyList<IPEndPoint> Reserved { get; init; } = [];

    /// <summary>How the names of the host's links to this node's networks begin.</summary>
    public string TransitPrefix { get; init; } = "oe";

    /// <summary>The addresses of those links.</summary>
    public IReadOnlyList<IPNetwork> TransitRanges { get; init; } = [];

    /// <summary>Null: they are kept in memory only.</summary>
    public FirstHolders? FirstHolders { get; init; }

    /// <summary>The host's table that masquerades the traffic of those links. Flows are checked whenever it has been replaced.</summary>
    public NfTable? MasqueradeTable { get; init; }
}
