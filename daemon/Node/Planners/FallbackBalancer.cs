using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Planners;

/// <summary>
/// Chooses the balancer for the traffic that eBPF cannot see. IPVS on one node needs NAT rules, and so connection tracking, in the backends
/// on all nodes. They therefore use it only while one of them depends on it. Pure.
/// </summary>
public static class FallbackBalancer
{
    /// <summary>Among a node's features: its kernel has IPVS.</summary>
    public const string IpvsFeature = "ipvs";

    /// <summary>Among a node's features: it has IPVS, but needs it only for services that ask for it.</summary>
    public const string NftFeature = "nft-fallback";

    public static bool IsNft(Snapshot snapshot) =>
        snapshot.DataNodes.All(node => !node.Features.Contains(IpvsFeature) || node.Features.Contains(NftFeature));
}
