using System.Net;
using OverlayNet.Kernel.WireGuard;

namespace OverlayNet.Overlay;

/// <summary>The WireGuard tunnel of a node, which carries its encrypted networks.</summary>
public sealed record TunnelConfig
{
    /// <summary>Name of the tunnel's own namespace.</summary>
    public required string Netns { get; init; }

    /// <summary>New devices are made by wireguard-go.</summary>
    public bool Userspace { get; init; }

    /// <summary>One; two while the key is replaced. Each has all peers.</summary>
    public required IReadOnlyList<TunnelDevice> Devices { get; init; }

    public required IReadOnlyList<WireGuardPeer> Peers { get; init; }

    /// <summary>This cluster's addresses in the tunnel.</summary>
    public required IPNetwork Prefix { get; init; }

    /// <summary>Other clusters' addresses, each with the only UDP port that it may send to.</summary>
    public IReadOnlyList<(IPNetwork Prefix, int Port)> ForeignClusters { get; init; } = [];

    /// <summary>The node is a gateway between this cluster and others.</summary>
    public bool Forwards { get; init; }
}

/// <param name="Port">UDP, on the host.</param>
/// <param name="Addresses">Its VTEP addresses, which exist only inside the tunnel.</param>
/// <param name="Routes">What leaves by this device, and from which of its addresses. None: it only receives.</param>
public sealed record TunnelDevice(string Name, string PrivateKey, int Port, IReadOnlyList<IPAddress> Addresses,
    IReadOnlyList<(IPNetwork Destination, IPAddress Source)> Routes)
{
    /// <summary>Without the private key, which must reach no log.</summary>
    public override string ToString() => Name;
}
