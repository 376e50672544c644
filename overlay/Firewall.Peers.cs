using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>What other clusters may reach: the services that are exported to them, and nothing else.</summary>
internal static partial class Firewall
{
    private const byte Icmp6 = 58;
    private static readonly NfTable PeersTable = new(NfFamily.Inet, "overlaynet-peers");

    /// <summary>In the tunnel's namespace. WireGuard has made sure of the source addresses.</summary>
    /// <returns>False when the filter is needed and not there.</returns>
    internal static bool Tunnel(Reconciliation account, TunnelConfig tunnel, NetworkNamespace netns) =>
        MendPeers(account, TunnelReconciler.Scope, netns, tunnel.Strangers.Count == 0 ? null : new OwnedTable(PeersTable)
            .With(NfChain.Base("input", "filter", NfHook.Input, NfPriority.Filter, NfVerdictCode.Drop),
            [
                Rule("this cluster", e => OfFamily(e, tunnel.Prefix).MatchSource(tunnel.Prefix).Verdict(NfVerdict.Accept)),
                .. tunnel.Strangers.Select(other => Rule($"{other.Prefix} to port {other.Port}", e => OfFamily(e, other.Prefix)
                    .MatchSource(other.Prefix).MatchL4Protocol(Udp).MatchDestinationPort((ushort)other.Port).Verdict(NfVerdict.Accept))),
                Rule("probes", e => e.MatchL4Protocol(Icmp6).Verdict(NfVerdict.Accept)),
            ])
            .With(NfChain.Base("forward", "filter", NfHook.Forward, NfPriority.Filter, NfVerdictCode.Drop),
                Rule("from this cluster", e => OfFamily(e, tunnel.Prefix).MatchSource(tunnel.Prefix).Verdict(NfVerdict.Accept)),
                Rule("to this cluster", e => OfFamily(e, tunnel.Prefix).MatchDestination(tunnel.Prefix).Verdict(NfVerdict.Accept))));

    /// <summary>In a network's namespace.</summary>
    /// <inheritdoc cref="Tunnel"/>
    internal static bool PeerLinks(Reconciliation account, OverlayNetwork network, NetworkNamespace netns) =>
        MendPeers(account, network.Name, netns, network.PeerLinks.Count == 0 ? null : new OwnedTable(PeersTable)
            .With(NfChain.Base("prerouting", "filter", NfHook.PreRouting, NfPriority.Raw),
            [
                .. network.PeerLinks.SelectMany(link => link.Theirs.Zip(link.Ours, (theirs, ours) => Rule($"{link.Name} to {ours}",
                    e => OfFamily(e, ours).MatchInputInterface(link.Name).MatchSource(theirs).MatchDestination(ours)
                        .Verdict(NfVerdict.Accept)))),
                Rule("no other addresses", e => Input(e, PeerLink.Prefix).Verdict(NfVerdict.Drop)),
            ])
            .With(NfChain.Base("input", "filter", NfHook.Input, NfPriority.Filter),
                Rule("only answers reach the node", e => Beginning(Input(e, PeerLink.Prefix)).Verdict(NfVerdict.Drop)))
            .With(NfChain.Base("forward", "filter", NfHook.Forward, NfPriority.Filter),
                Rule("only exported services",
                    e => IsPublished(Beginning(Input(e, PeerLink.Prefix)), NfCompare.Equal).Verdict(NfVerdict.Drop)))
            .With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat - 10),
                Rule("to other clusters as this node", e => Output(e, PeerLink.Prefix).Masquerade())));

    private static bool MendPeers(Reconciliation account, string scope, NetworkNamespace netns, OwnedTable? table)
    {
        using var kernel = NfTables.Open(netns);
        if (table is null)
            Remove(account, scope, kernel, PeersTable);
        return table is null || Mend(account, scope, kernel, table);
    }
}
