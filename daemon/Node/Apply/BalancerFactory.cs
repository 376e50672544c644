using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Security;
using OverlayNet.Vip.Balancers;
using OverlayNet.Vip.Balancers.Ebpf;
using OverlayNet.Vip.Balancers.Ipvs;
using OverlayNet.Vip.Balancers.Nft;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Apply;

/// <summary>The balancers of a node, each of which says itself whether this kernel can carry it.</summary>
internal static class BalancerFactory
{
    public static BalancerSet Make(
        Membership membership, DaemonOptions options, HeldAddresses held, TimeProvider time, ILoggerFactory loggers) =>
        Make(new NftBalancer(), membership, options, held, time, loggers);

    private static BalancerSet Make(NftBalancer nft, Membership membership, DaemonOptions options, HeldAddresses held, TimeProvider time,
        ILoggerFactory loggers) => new(
        [
            new EbpfBalancer(ObjectNames.ShortId(membership.NodeId), time),
            new IpvsBalancer(time),
            nft,
        ],
        loggers.CreateLogger<BalancerSet>(),
        options.Balancer.ToString().ToLowerInvariant(),
        new PublishedPorts(
            new IngressHost(ObjectNames.ShortId(membership.NodeId))
            {
                Reserved = NodeResolver.Reserved(options.ResolverAddresses),
                TransitPrefix = ObjectNames.TransitPrefix + ObjectNames.ShortId(membership.NodeId),
                FirstHolders = FirstHoldersFile.Open(options.State, time),
                TransitRanges = Overlay.Overlay.TransitRanges,
                MasqueradeTable = Overlay.Overlay.HostTableOf(ObjectNames.ShortId(membership.NodeId)),
            }, held, time),
        new FlowReconciler(BalancerNames.Nft, time, nft.MayHaveHadTable));
}
