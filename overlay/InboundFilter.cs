using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// Enforces an <see cref="InboundBlock"/> where frames leave the VXLAN device. Bridged traffic has no connection tracking, so a request
/// is a TCP SYN, an echo request, or a UDP datagram for a port below the ephemeral range. Replies to the containers pass.
/// </summary>
internal static class InboundFilter
{
    private const string Refuse = "refuse", Macs = "macs", Addresses4 = "addresses4", Addresses6 = "addresses6";
    private const byte Icmp = 1, Tcp = 6, EchoRequest = 8, EchoRequest6 = 128, Syn = 0x02, Ack = 0x10;
    private const int TcpFlagsOffset = 13;

    // 32768, the default start of net.ipv4.ip_local_port_range.
    private static readonly byte[] FirstEphemeralPort = [0x80, 0];
    private static readonly NfTable Table = new(NfFamily.Netdev, "overlaynet-inbound");

    /// <summary>Call it before a blocked container's port is up.</summary>
    internal static void Apply(Reconciliation report, OverlayNetwork network, NfTables kernel)
    {
        if (network.Blocked is not { } block)
        {
            report.Remove(network.Name, kernel, Table);
            return;
        }
        // After a reset the client does not retransmit its SYN, which could arrive when the block has been lifted.
        var (resetting, dropping) = (Build(block, e => e.Reject(NfReject.TcpReset)), Build(block, e => e.Drop()));
        if (resetting.IsIn(kernel) || dropping.IsIn(kernel))
            return;
        report.Repair(network.Name, $"set {Table}", () =>
        {
            try
            {
                resetting.Replace(kernel);
            }
            catch (NetlinkException)
            {
                // The kernel lacks CONFIG_NFT_REJECT_NETDEV (Linux 5.11).
                dropping.Replace(kernel);
            }
        });
    }

    private static OwnedTable Build(InboundBlock block, Func<NfExpressions, NfExpressions> refuseTcp) => new OwnedTable(Table)
    {
        Sets = [Set(Macs, MacAddress.Length, NfType.EtherAddress), AddressSet(Addresses4, false), AddressSet(Addresses6, true)],
        Elements =
        [
            .. block.Macs.Select(mac => NfElement.Of(Macs, Key(mac).AsSpan(0, MacAddress.Length))),
            .. block.Addresses.Select(address => NfElement.Of(address.IsIPv6() ? Addresses6 : Addresses4, address.GetAddressBytes())),
        ],
    }
        .With(new NfChain(Refuse),
            Rule("new TCP connections", e => refuseTcp(e.MatchL4Protocol(Tcp).Payload(NfPayloadBase.Transport, TcpFlagsOffset, 1, 0)
                .Bitwise(0, 0, [Syn | Ack], [0]).Compare(NfCompare.Equal, 0, [Syn]).Counter())),
            Rule("UDP requests", e => e.MatchL4Protocol(Udp).Payload(NfPayloadBase.Transport, 2, 2, 0)
                .Compare(NfCompare.Less, 0, FirstEphemeralPort).Counter().Drop()),
            Rule("ping", e => Message(e, Icmp, EchoRequest).Drop()),
            Rule("ping", e => Message(e, Icmp6, EchoRequest6).Drop()))
        .With(NfChain.Base("ingress", "filter", NfHook.NetdevIngress, NfPriority.Filter) with { Devices = [NetworkReconciler.VxlanName] },
            Rule("blocked MAC", e => RefuseIfIn(e.Payload(NfPayloadBase.LinkLayer, 0, MacAddress.Length, 0), Macs)),
            Rule("blocked address", e => RefuseIfIn(e.EtherType(TypeIPv4).LoadDestination(false), Addresses4)),
            Rule("blocked address", e => RefuseIfIn(e.EtherType(TypeIPv6).LoadDestination(true), Addresses6)));

    private static NfExpressions RefuseIfIn(NfExpressions e, string set) => e.Lookup(set, 0).Verdict(NfVerdict.Goto(Refuse));

    private static NfExpressions Message(NfExpressions e, byte protocol, byte type) =>
        e.MatchL4Protocol(protocol).Payload(NfPayloadBase.Transport, 0, 1, 0).Compare(NfCompare.Equal, 0, [type]);
}
