using System.Buffers.Binary;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Daemon.DnsRedirect.RedirectRules;
using static OverlayNet.Kernel.NetworkPrefix;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>The nftables table in a container's namespace that sends queries for Docker's resolver to a network's gateway. Pure.</summary>
/// <param name="dockerPorts">The real ports of Docker's resolver, by protocol, for queries that <see cref="NetworkTables"/> returns.</param>
internal sealed class ContainerTable(RedirectedContainer container, IReadOnlyList<(byte Protocol, int Port)> dockerPorts)
{
    public static readonly NfTable Table = new(NfFamily.IPv4, DockerDns.Table);

    /// <summary>
    /// The source of the daemon's own queries to Docker's resolver, which are not redirected. Unlike a packet mark, an address also
    /// keeps their conntrack entries apart from those of a client that had the same source port.
    /// </summary>
    public static readonly IPAddress RelaySource = IPAddress.Parse("127.0.53.53");

    private const string ChooseChain = "choose-network";
    private const int UdpChecksumAt = 6;
    private static readonly IPNetwork Loopback = IPNetwork.Parse("127.0.0.0/8");

    /// <summary>
    /// The table without the redirect. The redirect needs route_localnet, which would let neighbours reach what listens on the
    /// container's loopback addresses.
    /// </summary>
    public static OwnedTable GuardOnly { get; } = new OwnedTable(Table).With(
        NfChain.Base("loopback-guard", "filter", NfHook.PreRouting, NfPriority.Raw),
        ("to loopback from outside", FromOutside().MatchDestination(Loopback).Verdict(NfVerdict.Drop)),
        ("from loopback from outside", FromOutside().MatchSource(Loopback).Verdict(NfVerdict.Drop)));

    /// <param name="checksLinks">False for a namespace that a user namespace owns, where newer kernels do not let rules write packets.</param>
    public OwnedTable Build(bool checksLinks)
    {
        return GuardOnly
            .With(new NfChain(ChooseChain), checksLinks
                ? [.. container.Links.Select(RedirectIfUp), ("no network is up", SetDestination(new NfExpressions(), DockerDns.Resolver))]
                : [("redirect", Redirect(new NfExpressions(), container.Links.OrderBy(link => link.IsAttaching).First()))])
            .With(NfChain.Base("output", "nat", NfHook.Output, NatPriority),
                from protocol in Protocols
                select ("queries to Docker's resolver", To(protocol).MatchDestination(Only(DockerDns.Resolver))
                    .MatchSource(Only(RelaySource), inverted: true).Verdict(NfVerdict.Jump(ChooseChain))))
            .With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat - 10),
            [
                .. container.Links.SelectMany(link => Masquerade(link.Gateway)),
                .. dockerPorts.Where(docker => docker.Protocol == Udp).Select(docker => LateAnswer(docker.Port, checksLinks)),
            ])
            .With(NfChain.Base("prerouting", "nat", NfHook.PreRouting, NatPriority),
                from link in container.Links
                from docker in dockerPorts
                select ("returned while overlaynetd is down", To(docker.Protocol, DnsPorts.Redirected).MatchSource(Only(link.Gateway))
                    .TranslateTo(DockerDns.Resolver, docker.Port)));
    }

    private static NfExpressions Redirect(NfExpressions e, RedirectLink link) => e.TranslateTo(link.Gateway, DnsPorts.Redirected);

    private static NfExpressions FromOutside() => new NfExpressions().MatchInputInterface("lo", inverted: true);

    /// <summary>
    /// Docker adds and removes interfaces without telling the driver when, so the rule tests for itself whether the container has the
    /// address and whether the link is up (only then is there a broadcast route). nftables can look up only a packet's own addresses,
    /// so the rule writes each into the packet, and the chain restores the destination before it ends.
    /// </summary>
    private static (string, NfExpressions) RedirectIfUp(RedirectLink link)
    {
        var broadcast = link.Subnet.BaseAddress.GetAddressBytes();
        BinaryPrimitives.WriteUInt32BigEndian(broadcast,
            BinaryPrimitives.ReadUInt32BigEndian(broadcast) | uint.MaxValue >> link.Subnet.PrefixLength);
        var rule = SetDestination(new NfExpressions(), link.Address).DestinationType(NfCompare.Equal, Local);
        SetDestination(rule, new IPAddress(broadcast)).DestinationType(NfCompare.Equal, Broadcast);
        return ("redirect if this network is up", Redirect(SetDestination(rule, DockerDns.Resolver), link));
    }

    /// <summary>
    /// An answer whose flow was deleted by <see cref="Sandbox.ForgetBypassingFlows"/> starts a flow of its own. Docker's source NAT to
    /// port 53 would make the socket's next queries count as replies in that flow, so they would never reach the redirect.
    /// </summary>
    private static (string, NfExpressions) LateAnswer(int dockerPort, bool writesPackets)
    {
        var rule = new NfExpressions().MatchL4Protocol(Udp).MatchSource(Only(DockerDns.Resolver)).MatchSourcePort((ushort)dockerPort);
        return ("late answer of Docker's resolver", writesPackets
            ? rule.Immediate(0, [0, (byte)DnsPorts.Standard])
                .PayloadSet(NfPayloadBase.Transport, offset: 0, length: 2, register: 0, UdpChecksumAt, pseudoHeader: false)
            : rule.Verdict(NfVerdict.Drop));
    }

    private static NfExpressions SetDestination(NfExpressions e, IPAddress address) =>
        e.Immediate(0, address.GetAddressBytes()).Store(DestinationAt);
}
