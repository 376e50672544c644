using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Daemon.DnsRedirect.RedirectRules;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>
/// The nftables tables in a container that is on an overlay network and on a bridge of the host. podman lists the name servers of both
/// in random order, and each knows only its own names, so queries for either go to the listener that relays. Pure.
/// </summary>
internal static class BridgeTables
{
    /// <summary>
    /// The daemon's own queries go to this port of the bridge's server and are translated to port 53. Unlike a packet mark, a port also
    /// keeps their conntrack entries apart from those of a client that has the same source port.
    /// </summary>
    public const ushort RelayPort = 10054;

    private const string Name = "overlaynet-bridge-dns";

    public static IReadOnlyList<NfTable> All { get; } = [new(NfFamily.IPv4, Name), new(NfFamily.IPv6, Name)];

    /// <summary>Both sides' name servers, in both families.</summary>
    public static IEnumerable<IPAddress> Servers(RedirectedContainer container) =>
        container.BridgeAddresses.Concat(container.Links.SelectMany(link => new[] { link.Gateway, link.Gateway6 }).OfType<IPAddress>());

    public static IEnumerable<OwnedTable> Build(RedirectedContainer container)
    {
        var servers = Servers(container).ToLookup(address => address.AddressFamily);
        var gateway = container.Links.OrderBy(link => link.IsAttaching).First().Gateway;
        yield return new OwnedTable(All[0])
            .With(NfChain.Base("output", "nat", NfHook.Output, NatPriority),
            [
                .. from server in servers[AddressFamily.InterNetwork]
                   from protocol in Protocols
                   select ("queries to either name server",
                       To(protocol).MatchDestination(Only(server)).TranslateTo(gateway, DnsPorts.Redirected)),
                .. from server in servers[AddressFamily.InterNetwork].Intersect(container.BridgeAddresses)
                   from protocol in Protocols
                   select ("relayed by overlaynetd",
                       To(protocol, RelayPort).MatchDestination(Only(server)).TranslateTo(server, DnsPorts.Standard)),
            ])
            .With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat - 10), Masquerade(gateway));
        // musl asks all servers at once and takes the first answer, so no server may give half of the names. The sender sees the error
        // at once, and every such server also has an IPv4 address.
        if (servers.Contains(AddressFamily.InterNetworkV6))
            yield return new OwnedTable(All[1]).With(NfChain.Base("output", "filter", NfHook.Output, NfPriority.Filter),
                from server in servers[AddressFamily.InterNetworkV6]
                select ("ask over IPv4", To(Udp).MatchDestination(Only(server)).Verdict(NfVerdict.Drop)));
    }
}
