using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>The rules in a network's namespace for what passes its link to the host: source NAT, and what must not leave.</summary>
internal static class NetworkFirewall
{
    private const string Uplink = TransitReconciler.InsideName;
    private static readonly NfTable Table = new(NfFamily.Inet, "overlaynet-egress");

    internal static void Apply(Reconciliation report, OverlayConfig config, OverlayNetwork network, NetworkNamespace netns)
    {
        using var kernel = NfTables.Open(netns);
        if (!network.HasTransit && network.Ingress is null)
        {
            report.Remove(network.Name, kernel, Table);
            return;
        }
        report.Ensure(network.Name, kernel, Guard(config, network)
            .With(NfChain.Base("forward", "filter", NfHook.Forward, NfPriority.Filter),
            [
                // Most packets. No rule below is about them.
                Rule("established, and stays in the network", e => e.IsEstablished().MatchOutputInterface(Uplink, inverted: true).Accept()),
                .. network.Internal
                    ? new[] { Rule("an internal network only replies", e => e.MatchOutputInterface(Uplink).NotEstablished().Drop()) }
                    : [],
                Rule("would leave with a container's address", e => e.MatchOutputInterface(Uplink).IsInvalid().Counter().Drop()),
                Rule("handed over for a fixed egress address that this node does not know",
                    e => e.MatchInputInterface(NetworkReconciler.IngressName).MatchOutputInterface(Uplink).IsReply(false).Counter().Drop()),
                // Replies to the host's own connections still go there.
                Rule("transit addresses are not for containers", e => e.To(TransitAddresses.Range4).NotEstablished().Drop()),
                Rule("transit addresses are not for containers", e => e.To(TransitAddresses.Range6).NotEstablished().Drop()),
                // Another network of the container may import a service, whose traffic must not leave unencrypted.
                .. PeerLink.Ranges.Select(range => Rule("peers are reached only through the tunnel",
                    e => e.To(range).MatchOutputInterface(Uplink).Drop())),
            ])
            // Before any other source NAT: these keep working when the node's address in the subnet goes with its last container.
            .With(NfChain.Base("ingress", "nat", NfHook.PostRouting, NfPriority.SourceNat - 10),
                // Including external backends, which a balancer has chosen for clients of any kind.
                Rule("egress", e => e.MatchOutputInterface(Uplink).Masquerade()),
                Rule("from outside to containers of other nodes", e => e.MatchOutputInterface(NetworkReconciler.IngressName).Masquerade()),
                Rule("from outside through other nodes", e => FromNodes(e, IngressRoutes.Nodes4).Masquerade()),
                Rule("from outside through other nodes", e => FromNodes(e, IngressRoutes.Nodes6).Masquerade()))
            .With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat),
                // The route to the subnet uses the node's own link, so this is the node's own address: replies find this node.
                Rule("from the host", e => e.From(TransitAddresses.Range4).MatchOutputPrefix(Uplink, inverted: true).Masquerade()),
                Rule("from the host", e => e.From(TransitAddresses.Range6).MatchOutputPrefix(Uplink, inverted: true).Masquerade())));
    }

    /// <summary>In postrouting, because the namespace's own ICMP errors quote private packets too.</summary>
    private static OwnedTable Guard(OverlayConfig config, OverlayNetwork network)
    {
        if (config.TunnelOnly.Ranges.Count == 0 && !network.Encrypted)
            return new OwnedTable(Table);
        // Their routes go before the default route does: with the network's links, or with its last published port.
        var own = new[] { network.Subnet4, network.Subnet6 }.OfType<IPNetwork>()
            .SelectMany(subnet => NetworkPrefix.Without(subnet, network.Bypassed))
            .Concat(network.Encrypted ? [IngressRoutes.Nodes4, IngressRoutes.Nodes6] : []);
        return config.TunnelOnly.AddTo(new OwnedTable(Table)).With(NfChain.Base("leaving", "filter", NfHook.PostRouting, NfPriority.Filter),
        [
            Rule("stays in the network", e => e.MatchOutputInterface(Uplink, inverted: true).Accept()),
            .. own.Select(range => Rule("the network's own addresses are not outside", e => e.To(range).Counter().Drop())),
            .. config.TunnelOnly.Jumps(),
        ]);
    }

    private static NfExpressions FromNodes(NfExpressions e, IPNetwork nodes) =>
        e.From(nodes).MatchOutputInterface(NetworkReconciler.NodeName);
}
