using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>The namespace of a container that is also on a bridge of the host, where podman runs a name server (aardvark-dns).</summary>
internal sealed class BridgeSandbox(RedirectedContainer container, NetworkNamespace netns) : Sandbox(container, netns)
{
    public override bool Install(LingeringSocket nft) => nft.Use(Netns, kernel =>
    {
        var wanted = BridgeTables.Build(Container).ToList();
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
        // A bridge may have no name server, and the host's firewall may then drop the query instead of refusing it.
        if (ListeningServer() is not { } server)
            return null;
        var addresses = AddressesOf(OtherLinks());
        return new ClientResolver(Netns.Run(() => new Socket(AddressFamily.InterNetwork, type, ProtocolType.Unspecified)),
            new IPEndPoint(server, BridgeTables.RelayPort), hasNodeUpstreams ? ClientUpstreams.Node : ClientUpstreams.Host, true)
        {
            OtherAddresses = addresses,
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

    private IPAddress? ListeningServer()
    {
        using var host = NetworkNamespace.OpenHost();
        using var socket = NetlinkSocket.Open(NetlinkProtocol.SockDiag, host);
        return SockDiag.DumpFamilies(socket, RedirectRules.Udp).Select(one => one.Local)
            .FirstOrDefault(local => local is { Port: DnsPorts.Standard, AddressFamily: AddressFamily.InterNetwork }
                && Container.BridgeAddresses.Contains(local.Address))?.Address;
    }
}
