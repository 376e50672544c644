using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Dns;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Planners;

/// <summary>What a node has observed of its host and its peers, and the settings that planners need.</summary>
/// <param name="UnderlayMtu">In bytes.</param>
/// <param name="VxlanPort">UDP.</param>
/// <param name="ResolverAddresses">The fixed addresses of the node's resolver.</param>
public sealed record NodeFacts(string NodeId, IPAddress UnderlayAddress, int UnderlayMtu, int VxlanPort,
    IReadOnlyList<IPAddress> ResolverAddresses)
{
    private static readonly DnsForwardConfig NoForwarding = new();

    /// <inheritdoc cref="Node.LocalAddress"/>
    public IPAddress? LocalAddress { get; init; }

    /// <summary>Null: the node cannot encrypt.</summary>
    public TunnelFacts? Tunnel { get; init; }

    /// <summary>The upstream servers of the host and of the daemon. The same list object for as long as they do not change.</summary>
    public IReadOnlyList<IPAddress> NameServers { get; init; } = [];

    /// <summary>The same object until the configuration is reloaded.</summary>
    public DnsForwardConfig DnsForward { get; init; } = NoForwarding;

    public PeerRoutes PeerRoutes { get; init; } = PeerRoutes.Untried;

    public ReachabilityTable Reachability { get; init; } = ReachabilityTable.Empty;

    /// <inheritdoc cref="OverlayConfig.RestrictsInheritedForwarding"/>
    public bool RestrictsInheritedForwarding { get; init; }

    /// <inheritdoc cref="OverlayConfig.FiltersAddresses"/>
    public bool FiltersAddresses { get; init; } = true;

    /// <inheritdoc cref="OverlayConfig.HasReturnPath"/>
    public bool HasReturnPath { get; init; } = true;

    /// <inheritdoc cref="OverlayConfig.HostUsesIPv6"/>
    public bool HostUsesIPv6 { get; init; } = true;

    /// <summary>False: the planners get an <see cref="IPv4View"/>.</summary>
    public bool KernelHasIPv6 { get; init; } = true;
}
