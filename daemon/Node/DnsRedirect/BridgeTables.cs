using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Daemon.DnsRedirect.RedirectRules;
using static OverlayNet.Kernel.NetworkPrefix;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>
/// The nftables tables in a podman container that has other name servers besides ours: a bridge's, or those of <c>--dns</c>. podman lists
/// only some of them or uses a random order, and each knows only its own names, so queries for any go to the listener that relays. Pure.
/// </summary>
internal static class BridgeTables
{
    /// <summary>
    /// The daemon's own queries go to this port of the other server and are translated to port 53. Unlike a packet mark, a port also
    /// keeps their conntrack entries apart from those of a client that has the same source port.
    /// </summary>
    private const ushort RelayPort = 10054;

    private const string Name = "overlaynet-bridge-dns";

    public static IReadOnlyList<NfTable> All { get; } = [new(NfFamily.IPv4, Name), new(NfFamily.IPv6, Name)];

    /// <summary>All name servers that the container may ask, in both families, except the IPv6 servers of <c>--dns</c>.</summary>
    public static IEnumerable<IPAddress> Servers(RedirectedContainer container) => container.BridgeAddresses
        .Union(container.OwnServers.Where(server => server.AddressFamily == AddressFamily.InterNetwork))
        .Union(container.Links.SelectMany(link => new[] { link.Gateway, link.Gateway6 }).OfType<IPAddress>());

    /// <summary>Where the daemon sends a query for one of the container's servers.</summary>
    public static IPEndPoint RelayTo(IPAddress server) =>
        new(server, server.AddressFamily == AddressFamily.InterNetwork ? RelayPort : DnsPorts.Standard);

    /// <param name="sourceFor">The address that the container sends from to reach a server; null: it has no route.</param>
    public static IEnumerable<OwnedTable> Build(RedirectedContainer container, Func<IPAddress, IPAddress?> sourceFor)
    {
        var servers = Servers(container).ToLookup(address => address.AddressFamily);
        yield return new OwnedTable(All[0])
            .With(NfChain.Base("output", "nat", NfHook.Output, NatPriority),
            [
                .. from server in servers[AddressFamily.InterNetwork]
                   let gateway = GatewayFor(container, sourceFor(server))
                   from protocol in Protocols
                   select ("queries to any name server",
                       To(protocol).MatchDestination(Only(server)).TranslateTo(gateway, DnsPorts.Redirected)),
                .. from server in servers[AddressFamily.InterNetwork].Intersect(container.OtherServers)
                   from protocol in Protocols
                   select ("relayed by overlaynetd",
                       To(protocol, RelayPort).MatchDestination(Only(server)).TranslateTo(server, DnsPorts.Standard)),
            ])
            .With(NfChain.Base("postrouting", "nat", NfHook.PostRouting, NfPriority.SourceNat - 10),
                container.Links.SelectMany(link => Masquerade(link.Gateway)));
        // musl asks all servers at once and takes the first answer, so no server may give half of the names. The sender sees the error
        // at once, and every such server also has an IPv4 address.
        if (servers.Contains(AddressFamily.InterNetworkV6))
            yield return new OwnedTable(All[1]).With(NfChain.Base("output", "filter", NfHook.Output, NfPriority.Filter),
                from server in servers[AddressFamily.InterNetworkV6]
                select ("ask over IPv4", To(Udp).MatchDestination(Only(server)).Verdict(NfVerdict.Drop)));
    }

    /// <summary>
    /// A query already has its source address when it is redirected, and routing rules send it out of the network of that address. It
    /// must therefore go to that network's gateway.
    /// </summary>
    private static IPAddress GatewayFor(RedirectedContainer container, IPAddress? source) =>
        container.Links.OrderBy(link => !link.Address.Equals(source)).ThenBy(link => link.IsAttaching).First().Gateway;
}
