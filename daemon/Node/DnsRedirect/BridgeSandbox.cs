using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>The namespace of a podman container with other name servers: its own, or aardvark-dns on a bridge of the host.</summary>
internal sealed class BridgeSandbox(RedirectedContainer container, NetworkNamespace netns) : Sandbox(container, netns)
{
    public override bool Install(LingeringSocket nft) => nft.Use(Netns, kernel =>
    {
        var wanted = BridgeTables.Build(Container, SourceFor).ToList();
        var differing = wanted.FindAll(table => !table.IsIn(kernel));
        differing.ForEach(table => table.Replace(kernel));
        return Remove(kernel, BridgeTables.All.Except(wanted.Select(table => table.Table))) || differing.Count > 0;
    });

    public override void Remove(LingeringSocket nft)
    {
        if (nft.Use(Netns, kernel => Remove(kernel, BridgeTables.All)))
            ForgetFlows(flow => flow.Reply.SourcePort == DnsPorts.Redirected);
    }

    /// <summary>The server tells its clients apart by their addresses, so the query has to come from the container.</summary>
    public override ClientResolver? OpenResolver(SocketType type, bool hasNodeUpstreams)
    {
        var links = OtherLinks();
        // The bridge's server forwards to the container's own.
        IReadOnlyList<IPAddress> servers = ListeningServer() is { } listening ? [listening]
            : [.. Container.OwnServers.Where(HostIPv6.IsUsable)];
        var (addresses, reachesOutside) = (AddressesOf(links), HasDefaultRoute(links));
        // A bridge may have no name server, and the host's firewall may then drop the query instead of refusing it.
        var socket = servers.Count == 0 ? null : SocketFor(servers, type);
        var upstreams = Container.HasOwnUpstreams switch
        {
            true => ClientUpstreams.Own,
            false when hasNodeUpstreams => ClientUpstreams.Node,
            // An internal bridge's server forwards nothing.
            _ => hasNodeUpstreams || !reachesOutside ? ClientUpstreams.Either : ClientUpstreams.Host,
        };
        return new ClientResolver(socket, [.. servers.Select(BridgeTables.RelayTo)], upstreams, HasOtherNetworks: links.Count > 0)
        {
            OtherAddresses = addresses,
            ReachesOutside = reachesOutside,
            StopsAtFirstError = true,
        };
    }

    protected override bool Bypasses(TrackedFlow flow) => BridgeTables.Servers(Container).Contains(flow.Original.Destination)
        && !(flow.Reply.SourcePort == DnsPorts.Redirected && Container.Links.Any(link => link.Gateway.Equals(flow.Reply.Source)));

    /// <returns>Whether any of them existed.</returns>
    private static bool Remove(NfTables kernel, IEnumerable<NfTable> tables)
    {
        var existing = tables.Where(table => OwnedTable.Exists(kernel, table)).ToList();
        existing.ForEach(table => OwnedTable.Remove(kernel, table));
        return existing.Count > 0;
    }

    private IPAddress? SourceFor(IPAddress server)
    {
        using var socket = Netns.Run(() => new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp));
        try
        {
            socket.Connect(BridgeTables.RelayTo(server));
            return ((IPEndPoint)socket.LocalEndPoint!).Address;
        }
        catch (SocketException)
        {
            return null;
        }
    }

    private bool HasDefaultRoute(List<Link> links)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, Netns);
        return new RouteRoutes(socket).Dump()
            .Exists(route => route.Destination.PrefixLength == 0 && links.Exists(link => link.Index == route.Interface));
    }

    private IPAddress? ListeningServer()
    {
        if (Container.BridgeAddresses.Count == 0)
            return null;
        using var host = NetworkNamespace.OpenHost();
        using var socket = NetlinkSocket.Open(NetlinkProtocol.SockDiag, host);
        return SockDiag.DumpFamilies(socket, RedirectRules.Udp).Select(one => one.Local)
            .FirstOrDefault(local => local is { Port: DnsPorts.Standard, AddressFamily: AddressFamily.InterNetwork }
                && Container.BridgeAddresses.Contains(local.Address))?.Address;
    }
}
