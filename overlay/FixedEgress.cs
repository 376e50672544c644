using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.RuleParts;

namespace OverlayNet.Overlay;

/// <summary>
/// Makes selected traffic leave from a floating VIP; docs/develop/decisions/fixed-egress.md has the reasons.
/// <code>
/// container's node   marks the packet, and routes it to the holder's pub0
/// holder             marks it again, and routes it to up1 with a TTL of 0
/// holder's host      restores the TTL, and translates the source; the fence passes it only while the lease lasts
/// </code>
/// Each step drops what the next one is not ready for, so only the routes change at a failover, and safety does not depend on them.
/// </summary>
internal static class FixedEgress
{
    private const uint Mark = 0x65000000, RoutingTable = 0x6f78, Priority = 80;
    private const byte RestoredTtl = 64;
    private const string Known = "known", HandedOver = "handed_over", Unknown = "unknown", Selected = "selected";
    private const string Exit = TransitReconciler.ExitName, Nodes = NetworkReconciler.IngressName;
    private static readonly NfTable Table = new(NfFamily.Inet, "overlaynet-fixed-egress");

    /// <summary>Call it before a container's port is up.</summary>
    /// <returns>False: selected traffic would leave from the node's address.</returns>
    internal static bool ApplyTable(Reconciliation report, OverlayNetwork network, Action<Action<NfTables>> withKernel)
    {
        var isWritten = false;
        report.Try(network.Name, "set the egress rules", () => withKernel(kernel =>
        {
            if (network.Egress is { } egress)
                isWritten = report.Ensure(network.Name, kernel, NetworkTable(egress, network.Exits));
            else
                report.Remove(network.Name, kernel, Table);
        }));
        return isWritten || network.Egress is null || report.DryRun;
    }

    /// <summary>Routes marked packets to the holders. Without a route they head for up0, where the table drops them.</summary>
    /// <param name="socket">In the network's namespace.</param>
    internal static void ApplyRoutes(Reconciliation report, OverlayNetwork network, NetlinkSocket socket, IReadOnlyList<Route> present,
        IReadOnlyList<RoutingRule> rules)
    {
        var ours = rules.Where(rule => rule.Table == RoutingTable).ToList();
        if (network.Egress is null && ours is [])
            return;
        var links = new RouteLinks(socket);
        var (nodes, exit) = (links.Get(Nodes)?.Index ?? 0, links.Get(Exit)?.Index ?? 0);
        var hosts = exit == 0 ? [] : new RouteAddresses(socket).Dump(exit).Select(own => TransitAddresses.OutsideOf(own.Address))
            .OfType<IPAddress>().ToList();
        List<Route> wanted =
        [
            .. from route in network.Egress?.Routes ?? []
               where route.Holder is not null
               let isHere = route.Holder == network.Ingress
               from destination in route.Destinations
               from next in isHere ? hosts : new[] { route.Holder!.Address4, route.Holder.Address6 }.OfType<IPAddress>()
               where next.AddressFamily == destination.BaseAddress.AddressFamily
               select new Route { Destination = destination, Gateway = next, Interface = isHere ? exit : nodes, Table = RoutingTable },
        ];
        var families = network.Egress is null ? [] : RouteRules.Families;
        report.Send(network.Name, socket,
        [
            .. RouteTable.Difference(wanted, present, [nodes, exit], RoutingTable),
            .. families.Except(ours.Select(rule => rule.Family)).Select(family =>
                RouteRules.Adding(new RoutingRule { Family = family, Priority = Priority, Mark = Mark, Table = RoutingTable })),
            .. ours.Where(rule => !families.Contains(rule.Family)).Select(RouteRules.Deleting),
        ]);
    }

    /// <summary>The host's table with the chains for the floating VIPs that this node may hold.</summary>
    /// <param name="uplinkMark">The connection mark that routes through an interface; null: none is needed.</param>
    internal static OwnedTable AddToHost(OwnedTable table, OverlayConfig config, Func<string, AddressFamily, uint?> uplinkMark)
    {
        var exits = config.Networks.SelectMany(network => network.Exits, (network, exit) => (Network: network, Exit: exit))
            .Select((one, index) => (Link: TransitReconciler.OutsideExitName(config, one.Network), Name: $"exit{index}", one.Exit,
                To: new PrefixSet($"exit{index}_to", one.Exit.Destinations))).ToList();
        if (exits is [])
            return table;
        foreach (var (_, name, exit, to) in exits)
        {
            IPAddress Address(bool ipv6) => exit.Addresses.First(address => address.IsIPv6() == ipv6);
            table = to.AddTo(table)
                .With(new NfChain($"{name}_admit"), to.Rules("only this table lets it pass", (e, ipv6) =>
                    (uplinkMark(exit.Interface, Address(ipv6).AddressFamily) is { } mark
                        ? e.Immediate(0, BitConverter.GetBytes(mark)).CtSet(NfCt.Mark, 0) : e).SetTtl(ipv6, RestoredTtl).Accept()))
                .With(new NfChain($"{name}_nat"), to.Rules("from the floating VIP", (e, ipv6) =>
                    e.Immediate(0, Address(ipv6).GetAddressBytes()).SourceNat(ipv6 ? NfFamily.IPv6 : NfFamily.IPv4, 0)))
                .With(new NfChain($"{name}_check"), to.Rules("from the floating VIP", (e, ipv6) =>
                    e.MatchSource(NetworkPrefix.Only(Address(ipv6))).Accept()));
        }
        return table
            .With(NfChain.Base("exits_admit", "filter", NfHook.PreRouting, NfPriority.Mangle), Jumps("admit"))
            .With(NfChain.Base("exits_nat", "nat", NfHook.PostRouting, NfPriority.SourceNat - 10), Jumps("nat"))
            .With(NfChain.Base("exits_check", "filter", NfHook.PostRouting, NfPriority.SourceNat + 10),
            [
                .. Jumps("check"),
                // For IPv6, the host's own packets have their output link as their input too.
                .. exits.Select(one => one.Link).Distinct().Select(link => Rule("translated by another rule",
                    e => e.MatchInputInterface(link).MatchOutputInterface(link, inverted: true).Counter().Drop())),
            ]);

        IEnumerable<(string, NfExpressions)> Jumps(string step) =>
            exits.Select(one => Rule("fixed egress", e => e.MatchInputInterface(one.Link).Jump($"{one.Name}_{step}")));
    }

    /// <summary>The conntrack entries that the host's table would drop for ever, because they translate to an earlier address.</summary>
    /// <param name="linkHaving">The name of the host's link with an address.</param>
    internal static List<TrackedFlow> StaleFlows(OverlayConfig config, IEnumerable<TrackedFlow> flows, Func<IPAddress, string?> linkHaving)
    {
        var exits = config.Networks.SelectMany(network => network.Exits, (network, exit) => (network, exit))
            .ToLookup(one => TransitReconciler.OutsideExitName(config, one.network), one => one.exit);
        return
        [
            .. from flow in flows
               let host = TransitAddresses.OutsideOf(flow.Original.Source)
               where host is not null && exits[linkHaving(host) ?? ""].Any(exit => !exit.Addresses.Contains(flow.Reply.Destination)
                   && exit.Destinations.Any(range => range.Contains(flow.Original.Destination)))
               select flow,
        ];
    }

    private static OwnedTable NetworkTable(EgressConfig egress, IReadOnlyList<EgressExit> exits)
    {
        PrefixSet excluded = new("excluded", egress.Excluded), own = new("exits", exits.SelectMany(exit => exit.Destinations)),
            all = new("all", egress.Routes.SelectMany(route => route.Destinations));
        var table = WithMacs(new[] { excluded, own, all }.Aggregate(new OwnedTable(Table), (before, set) => set.AddTo(before)), Known,
            egress.Known);
        foreach (var (index, senders) in egress.Senders.Index())
        {
            PrefixSet to = new($"group{index}_to", senders.Destinations), refused = new($"group{index}_refused", senders.Refused);
            table = WithMacs(refused.AddTo(to.AddTo(table)), $"group{index}", senders.Macs).With(new NfChain($"group{index}"),
            [
                .. Exclusions(), .. to.Rules("selected", Select),
                .. refused.Rules("no floating VIP in this family", (e, _) => e.Reject(NfReject.IcmpxUnreachable, PortUnreachable)),
            ]);
        }
        return table
            .With(new NfChain(HandedOver), own.Rules("selected by another node", Select))
            .With(new NfChain(Unknown), [.. Exclusions(), .. all.Rules("its groups are not known", (e, _) => e.Counter().Drop())])
            .With(new NfChain(Selected),
            [
                Rule("would not be translated", e => e.IsInvalid().Counter().Drop()),
                // VXLAN would route the outer packet by the mark.
                Rule("", e => e.Assign(NfMeta.Mark, 0)),
                .. PolicyChains.Families.Select(ipv6 =>
                    Rule("to this host", e => e.MatchOutputInterface(Exit).Family(ipv6).SetTtl(ipv6, 0).Accept())),
                Rule("to the holder", e => e.MatchOutputInterface(Nodes).MatchInputInterface(Nodes, inverted: true).Accept()),
                Rule("no holder", e => e.Counter().Drop()),
            ])
            // After a balancer has chosen an external backend.
            .With(NfChain.Base("prerouting", "filter", NfHook.PreRouting, NfPriority.DestinationNat + 10),
            [
                Rule("reply", e => e.IsReply().Accept()),
                .. egress.Senders.Select((_, index) =>
                    Rule("", e => e.LoadMac(SourceMac, 0).Lookup($"group{index}", 0).Jump($"group{index}"))),
                Rule("not selected", e => e.LoadMac(SourceMac, 0).Lookup(Known, 0).Accept()),
                Rule("from the host", e => e.MatchInputInterface(TransitReconciler.InsideName).Accept()),
                Rule("from a peer cluster", e => e.MatchInputPrefix(PeerLink.Prefix).Accept()),
                Rule("from this node", e => e.MatchInputInterface("lo").Accept()),
                Rule("from another node", e => e.Payload(NfPayloadBase.LinkLayer, SourceMac, ReturnPath.MacPrefix.Length, 0)
                    .Compare(NfCompare.Equal, 0, ReturnPath.MacPrefix).Goto(HandedOver)),
                Rule("", e => e.Goto(Unknown)),
            ])
            .With(NfChain.Base("forward", "filter", NfHook.Forward, NfPriority.Filter),
                Rule("", e => e.Is(NfMeta.Mark, Mark).Goto(Selected)))
            // The kernel forgets a masqueraded connection whose output link changes, so none stays with an earlier path.
            .With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat - 10),
                Rule("to this host", e => e.MatchOutputInterface(Exit).Masquerade()));

        IEnumerable<(string, NfExpressions)> Exclusions() => excluded.Rules("the cluster's own", (e, _) => e.Accept());

        static NfExpressions Select(NfExpressions e, bool ipv6) => e.Assign(NfMeta.Mark, Mark).Accept();
    }

    private static OwnedTable WithMacs(OwnedTable table, string set, IEnumerable<MacAddress> macs) => table with
    {
        Sets = [.. table.Sets, Set(set, MacAddress.Length, NfType.EtherAddress)],
        Elements = [.. table.Elements, .. macs.Distinct().Select(mac => NfElement.Of(set, Mac(mac)))],
    };

    /// <summary>In IPv4 the protocol is written too, because the checksum is updated for pairs of bytes.</summary>
    private static NfExpressions SetTtl(this NfExpressions e, bool ipv6, byte ttl) => ipv6
        ? e.Immediate(0, [ttl]).PayloadSet(NfPayloadBase.Network, 7, 1, 0, checksumOffset: null, pseudoHeader: false)
        : e.Payload(NfPayloadBase.Network, 8, 2, 0).Bitwise(0, 0, [0, 0xff], [ttl, 0])
            .PayloadSet(NfPayloadBase.Network, 8, 2, 0, checksumOffset: 10, pseudoHeader: false);
}
