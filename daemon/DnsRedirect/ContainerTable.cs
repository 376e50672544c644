using System.Buffers.Binary;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Daemon.DnsRedirect.RedirectRules;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>The nftables table in a container's namespace that sends queries for Docker's resolver to a network's gateway. Pure.</summary>
/// <param name="dockerPorts">The real ports of Docker's resolver, by protocol, for queries that <see cref="NetworkTables"/> returns.</param>
/// <param name="replacedServers">The host's name servers, if this node's own upstream servers are to be used instead.</param>
internal sealed class ContainerTable(RedirectedContainer container, IReadOnlyList<(byte Protocol, int Port)> dockerPorts,
    IReadOnlyList<IPAddress> replacedServers)
{
    public static readonly NfTable Table = new(NfFamily.IPv4, DockerDns.Table);

    /// <summary>
    /// The source of the daemon's own queries to Docker's resolver, which are not redirected. Unlike a packet mark, an address also
    /// keeps their conntrack entries apart from those of a client that had the same source port.
    /// </summary>
    public static readonly IPAddress RelaySource = IPAddress.Parse("127.0.53.53");

    private static readonly IPNetwork Loopback = IPNetwork.Parse("127.0.0.0/8");

    /// <param name="checksLinks">False for a namespace that a user namespace owns, where newer kernels do not let rules write packets.</param>
    public OwnedTable Build(bool checksLinks)
    {
        List<Target> targets =
            [new(DockerDns.Resolver, DnsPorts.Redirected), .. replacedServers.Select(server => new Target(server, DnsPorts.Standard))];
        return targets.Aggregate(new OwnedTable(Table), (table, target) =>
            table.With(new NfChain(target.Chain), Redirect(target, checksLinks)))
            .With(NfChain.Base("output", "nat", NfHook.Output, NatPriority),
                from target in targets
                from protocol in Protocols
                select ("DNS queries", To(protocol).MatchDestination(Only(target.Server)).MatchSource(Only(RelaySource), inverted: true)
                    .Verdict(NfVerdict.Jump(target.Chain))))
            // Unlike plain source NAT, masquerading forgets its flows when the interface leaves: a long-lived socket then moves on.
            .With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat - 10),
                from link in container.Links
                from protocol in Protocols
                from port in targets.Select(target => target.Port).Distinct()
                select ("ask from the container's address", To(protocol, port).MatchDestination(Only(link.Gateway)).Masquerade()))
            .With(NfChain.Base("prerouting", "nat", NfHook.PreRouting, NatPriority),
                from link in container.Links
                from docker in dockerPorts
                select ("returned while overlaynetd is down", To(docker.Protocol, DnsPorts.Redirected).MatchSource(Only(link.Gateway))
                    .TranslateTo(DockerDns.Resolver, docker.Port)))
            // The redirect needs route_localnet, which would let neighbours reach what listens on the container's loopback addresses.
            .With(NfChain.Base("loopback-guard", "filter", NfHook.PreRouting, NfPriority.Raw),
                ("to loopback from outside", FromOutside().MatchDestination(Loopback).Verdict(NfVerdict.Drop)),
                ("from loopback from outside", FromOutside().MatchSource(Loopback).Verdict(NfVerdict.Drop)));
    }

    private List<(string, NfExpressions)> Redirect(Target target, bool checksLinks) => checksLinks
        ? [.. container.Links.Select(link => RedirectIfUp(link, target)), ("no network is up", SetDestination(new(), target.Server))]
        : [("redirect", new NfExpressions().TranslateTo(container.Links.OrderBy(link => link.IsAttaching).First().Gateway, target.Port))];

    private static NfExpressions FromOutside() => new NfExpressions().MatchInputInterface("lo", inverted: true);

    /// <summary>
    /// Docker adds and removes interfaces without telling the driver when, so the rule tests for itself whether the container has the
    /// address and whether the link is up (only then is there a broadcast route). nftables can look up only a packet's own addresses,
    /// so the rule writes each into the packet, and the chain restores the destination before it ends.
    /// </summary>
    private static (string, NfExpressions) RedirectIfUp(RedirectLink link, Target target)
    {
        var broadcast = link.Subnet.BaseAddress.GetAddressBytes();
        BinaryPrimitives.WriteUInt32BigEndian(broadcast,
            BinaryPrimitives.ReadUInt32BigEndian(broadcast) | uint.MaxValue >> link.Subnet.PrefixLength);
        var rule = SetDestination(new NfExpressions(), link.Address).DestinationType(NfCompare.Equal, Local);
        SetDestination(rule, new IPAddress(broadcast)).DestinationType(NfCompare.Equal, Broadcast);
        return ("redirect if this network is up", SetDestination(rule, target.Server).TranslateTo(link.Gateway, target.Port));
    }

    private static NfExpressions SetDestination(NfExpressions e, IPAddress address) =>
        e.Immediate(0, address.GetAddressBytes()).Store(DestinationAt);

    /// <summary>Queries for a server go to this port of a network's gateway instead.</summary>
    private sealed record Target(IPAddress Server, ushort Port)
    {
        public string Chain => $"to-{Server}";
    }
}
