using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>What other clusters may reach: the services that are exported to them, and nothing else.</summary>
internal static class PeerFirewall
{
    private const string Mss = "mss";
    private static readonly NfTable Table = new(NfFamily.Inet, "overlaynet-peers");

    /// <summary>In the tunnel's namespace. WireGuard has checked the source addresses.</summary>
    /// <returns>False when the filter is needed and not there.</returns>
    internal static bool Tunnel(Reconciliation report, TunnelConfig tunnel, NetworkNamespace netns) =>
        Apply(report, TunnelReconciler.Scope, netns, tunnel.ForeignClusters.Count == 0 ? null : new OwnedTable(Table)
            .With(NfChain.Base("input", "filter", NfHook.Input, NfPriority.Filter, NfVerdictCode.Drop),
            [
                Rule("this cluster", e => e.From(tunnel.Prefix).Accept()),
                Rule("WireGuard takes IPv4 only from this cluster", e => e.Family(ipv6: false).Accept()),
                .. tunnel.ForeignClusters.Select(other => Rule($"{other.Prefix} to port {other.Port}",
                    e => e.From(other.Prefix).UdpPort(other.Port).Accept())),
                Rule("probes", e => e.MatchL4Protocol(Icmp6).Accept()),
            ])
            .With(NfChain.Base("forward", "filter", NfHook.Forward, NfPriority.Filter, NfVerdictCode.Drop),
                Rule("from this cluster", e => e.From(tunnel.Prefix).Accept()),
                Rule("to this cluster", e => e.To(tunnel.Prefix).Accept())));

    /// <summary>In a network's namespace.</summary>
    /// <inheritdoc cref="Tunnel"/>
    internal static bool Links(Reconciliation report, OverlayNetwork network, NetworkNamespace netns) =>
        Apply(report, network.Name, netns, network.PeerLinks.Count == 0 ? null : new OwnedTable(Table)
            .With(NfChain.Base("prerouting", "filter", NfHook.PreRouting, NfPriority.Raw),
            [
                .. network.PeerLinks.SelectMany(link => link.Theirs.Zip(link.Ours, (theirs, ours) => Rule($"{link.Name} to {ours}",
                    e => e.MatchInputInterface(link.Name).From(theirs).MatchDestination(ours).Accept()))),
                Rule("no other addresses", e => e.MatchInputPrefix(PeerLink.Prefix).Drop()),
            ])
            .With(NfChain.Base("input", "filter", NfHook.Input, NfPriority.Filter),
                Rule("only replies reach the node", e => e.MatchInputPrefix(PeerLink.Prefix).NotEstablished().Drop()))
            .With(NfChain.Base("forward", "filter", NfHook.Forward, NfPriority.Filter),
                Rule("only exported services", e => e.MatchInputPrefix(PeerLink.Prefix).NotEstablished().Translated(false).Drop()),
                Rule("TCP handshakes", e => e.TcpHandshake().Verdict(NfVerdict.Jump(Mss))))
            .With(new NfChain(Mss), network.PeerLinks.SelectMany(ClampMss))
            .With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat - 10),
                Rule("to other clusters as this node", e => e.MatchOutputPrefix(PeerLink.Prefix).Masquerade())));

    /// <summary>In both directions, so that TCP needs no ICMP, and no help from a peer that runs an earlier release.</summary>
    private static IEnumerable<(string, NfExpressions)> ClampMss(PeerLink link) =>
        from isIPv6 in link.Addresses.Select(address => address.IsIPv6())
        from isInbound in new[] { true, false }
        select Rule($"segments fit {link.Name}", e => (isInbound ? e.MatchInputInterface(link.Name) : e.MatchOutputInterface(link.Name))
            .Family(isIPv6).FitTcpMss(link.Mtu, isIPv6));

    private static bool Apply(Reconciliation report, string scope, NetworkNamespace netns, OwnedTable? table)
    {
        using var kernel = NfTables.Open(netns);
        if (table is null)
            report.Remove(scope, kernel, Table);
        return table is null || report.Ensure(scope, kernel, table);
    }
}
