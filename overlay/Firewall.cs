using System.Net;
using System.Net.Sockets;
using System.Text;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>The packet filter rules of networks and of the host: NAT to the outside, separation, no tracking of VXLAN.</summary>
internal static partial class Firewall
{
    private const byte Udp = 17;
    private static readonly NfTable NetworkTable = new(NfFamily.Inet, "overlaynet-egress");

    // NF_CT_STATE_BIT of invalid and new (linux/netfilter/nf_conntrack_common.h).
    private static readonly uint NewOrInvalid = 1u | 8u;

    // IPS_DST_NAT (same header): the destination was translated, which on this way only publishing a port does.
    private static readonly uint Published = 1u << 5;

    private static readonly IPNetwork Loopback4 = IPNetwork.Parse("127.0.0.0/8"), Loopback6 = IPNetwork.Parse("::1/128");

    /// <summary>The host's table of one node; several daemons may share a host's namespace.</summary>
    internal static NfTable HostTable(OverlayConfig config) => new(NfFamily.Inet, $"overlaynet-{config.NodeShortId}");

    /// <summary>In a network's namespace: what leaves takes the transit address, and nobody reaches transit addresses.</summary>
    internal static void Network(Reconciliation account, OverlayNetwork network, NetworkNamespace netns)
    {
        using var kernel = NfTables.Open(netns);
        if (network.Internal)
        {
            Remove(account, network.Name, kernel, NetworkTable);
            return;
        }
        Mend(account, network.Name, kernel, new OwnedTable(NetworkTable)
            .With(NfChain.Base("forward", "filter", NfHook.Forward, NfPriority.Filter),
                // Answers to what the host asked go there all the same.
                Rule("transit addresses are not for containers",
                    e => Beginning(ToTransit(e, TransitAddresses.Range4)).Verdict(NfVerdict.Drop)),
                Rule("transit addresses are not for containers (IPv6)",
                    e => Beginning(ToTransit(e, TransitAddresses.Range6)).Verdict(NfVerdict.Drop)))
            // Before any other translation of sources: these last when the node's own address in the subnet goes with its last container.
            .With(NfChain.Base("ingress", "nat", NfHook.PostRouting, NfPriority.SourceNat - 10),
                // Backends outside included, to which a balancer has led clients of any kind.
                Rule("to the outside", e => e.MatchOutputInterface(TransitReconciler.InsideName).Masquerade()),
                Rule("from outside to containers of other nodes", e => e.MatchOutputInterface(NetworkReconciler.IngressName).Masquerade()),
                Rule("from outside by other nodes", e => FromNodes(e, IngressRoutes.Nodes4).Masquerade()),
                Rule("from outside by other nodes (IPv6)", e => FromNodes(e, IngressRoutes.Nodes6).Masquerade()))
            .With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat),
                // The way to the subnet is the node's own link, so this is the node's own address: answers find this node.
                Rule("from the host", e => FromTransit(e, TransitAddresses.Range4, TransitReconciler.InsideName).Masquerade()),
                Rule("from the host (IPv6)", e => FromTransit(e, TransitAddresses.Range6, TransitReconciler.InsideName).Masquerade())));
    }

    /// <summary>In the host's namespace.</summary>
    internal static void Host(Reconciliation account, OverlayConfig config, bool egress, NetworkNamespace host, string scope)
    {
        using var kernel = NfTables.Open(host);
        if (config.Networks.Count == 0)
        {
            Remove(account, scope, kernel, HostTable(config));
            TransitReconciler.ForgetHostRules(account, host, scope);
        }
        else
        {
            var transit = TransitReconciler.OutsidePrefix + config.NodeShortId;
            // Every packet between two hosts would otherwise pay for a look-up in a table that has no use for it.
            var noTrack = Rule($"VXLAN port {config.VxlanPort}",
                e => e.MatchL4Protocol(Udp).MatchDestinationPort((ushort)config.VxlanPort).NoTrack());
            Mend(account, scope, kernel, new OwnedTable(HostTable(config))
                .With(NfChain.Base("prerouting", "filter", NfHook.PreRouting, NfPriority.Raw), noTrack)
                .With(NfChain.Base("output", "filter", NfHook.Output, NfPriority.Raw), noTrack)
                .With(NfChain.Base("forward", "filter", NfHook.Forward, NfPriority.Filter),
                    Rule("from network to network only by published ports",
                        e => IsPublished(Output(Input(e, transit), transit), NfCompare.Equal).Verdict(NfVerdict.Drop)),
                    Rule("only answers come back, and what goes to published ports",
                        e => IsPublished(Beginning(Output(e, transit)), NfCompare.Equal).Verdict(NfVerdict.Drop)))
                // Links to networks that publish route loopback addresses, for the host's own clients: nobody comes in by that.
                .With(NfChain.Base("input", "filter", NfHook.Input, NfPriority.Filter),
                    Rule("loopback addresses are the host's own",
                        e => Beginning(OfFamily(Input(e, transit), Loopback4).MatchDestination(Loopback4)).Verdict(NfVerdict.Drop)),
                    Rule("nobody else has loopback addresses",
                        e => OfFamily(Input(e, transit), Loopback4).MatchSource(Loopback4).Verdict(NfVerdict.Drop)))
                .With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat),
                [
                    .. ClientsWithAddressesInside(config),
                    // Its way back to the network that it came from would be through the host as well.
                    Rule("from containers of this node to published ports",
                        e => IsPublished(Output(Input(e, transit), transit), NfCompare.NotEqual).Masquerade()),
                    Rule("from the host's loopback addresses",
                        e => Output(OfFamily(e, Loopback4), transit).MatchSource(Loopback4).Masquerade()),
                    Rule("from the host's loopback address (IPv6)",
                        e => Output(OfFamily(e, Loopback6), transit).MatchSource(Loopback6).Masquerade()),
                    Rule("to the outside", e => FromTransit(e, TransitAddresses.Range4, transit).Masquerade()),
                    Rule("to the outside (IPv6)", e => FromTransit(e, TransitAddresses.Range6, transit).Masquerade()),
                ]));
        }
        ForwardingPolicy.Mend(account, config, egress, kernel, host, scope);
    }

    /// <summary>Interfaces whose name begins so; also understood by iptables-nft, as its <c>NAME+</c>.</summary>
    internal static NfExpressions Input(NfExpressions expressions, string prefix) =>
        expressions.Meta(NfMeta.InputInterfaceName, 0).Compare(NfCompare.Equal, 0, Encoding.ASCII.GetBytes(prefix));

    /// <inheritdoc cref="Input"/>
    internal static NfExpressions Output(NfExpressions expressions, string prefix, NfCompare how = NfCompare.Equal) =>
        expressions.Meta(NfMeta.OutputInterfaceName, 0).Compare(how, 0, Encoding.ASCII.GetBytes(prefix));

    /// <returns>Whether the kernel has it now.</returns>
    private static bool Mend(Reconciliation account, string network, NfTables kernel, OwnedTable table) =>
        table.IsIn(kernel) || account.Mend(network, $"set {table.Table}", () => table.Replace(kernel));

    private static void Remove(Reconciliation account, string network, NfTables kernel, NfTable table)
    {
        if (OwnedTable.Exists(kernel, table))
            account.Mend(network, $"delete {table}", () => OwnedTable.Remove(kernel, table));
    }

    private static (string Comment, NfExpressions Expressions) Rule(string comment, Func<NfExpressions, NfExpressions> write) =>
        (comment, write(new NfExpressions()));

    /// <summary>Packets that begin a flow or belong to none.</summary>
    private static NfExpressions Beginning(NfExpressions expressions) => expressions.Ct(NfCt.State, 0)
        .Bitwise(0, 0, BitConverter.GetBytes(NewOrInvalid), new byte[4]).Compare(NfCompare.NotEqual, 0, new byte[4]);

    private static NfExpressions IsPublished(NfExpressions expressions, NfCompare notOrSo) => expressions
        .Ct(NfCt.Status, 0).Bitwise(0, 0, BitConverter.GetBytes(Published), new byte[4]).Compare(notOrSo, 0, new byte[4]);

    private static NfExpressions FromNodes(NfExpressions expressions, IPNetwork nodes) =>
        OfFamily(expressions, nodes).MatchSource(nodes).MatchOutputInterface(NetworkReconciler.NodeName);

    /// <summary>Clients outside whose own address happens to lie in a subnet: there they would be looked for among the
    /// neighbours.</summary>
    private static IEnumerable<(string Comment, NfExpressions Expressions)> ClientsWithAddressesInside(OverlayConfig config) =>
        from network in config.Networks
        where network.Ingress is not null
        from subnet in new[] { network.Subnet4, network.Subnet6 }.OfType<IPNetwork>()
        select Rule($"from clients outside with addresses of {subnet} (VNI {network.Vni})", e => OfFamily(e, subnet)
            .MatchOutputInterface(TransitReconciler.OutsideName(config, network)).MatchSource(subnet).Masquerade());

    private static NfExpressions ToTransit(NfExpressions expressions, IPNetwork range) =>
        OfFamily(expressions, range).MatchDestination(range);

    private static NfExpressions FromTransit(NfExpressions expressions, IPNetwork range, string transit) =>
        Output(OfFamily(expressions, range).MatchSource(range), transit, NfCompare.NotEqual);

    private static NfExpressions OfFamily(NfExpressions expressions, IPNetwork range) => expressions.Meta(NfMeta.NfProtocol, 0)
        .Compare(NfCompare.Equal, 0,
            [range.BaseAddress.AddressFamily == AddressFamily.InterNetworkV6 ? (byte)NfFamily.IPv6 : (byte)NfFamily.IPv4]);
}
