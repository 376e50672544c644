using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>A Docker container's network namespace, opened for one operation on its DNS redirect.</summary>
internal sealed class DockerSandbox(RedirectedContainer container, NetworkNamespace netns) : IDisposable
{
    // Any value but 0 turns the setting on. Ours differs from the usual 1, so that only our own change is ever undone.
    private const string RouteLocalnet = "net/ipv4/conf/all/route_localnet", Off = "0", TurnedOnByUs = "53";

    /// <returns>Null: the namespace does not exist yet, or not any more.</returns>
    public static DockerSandbox? Open(RedirectedContainer container)
    {
        try
        {
            return new DockerSandbox(container, NamespaceIdentity.Open(container.Netns, container.NetnsIdentity));
        }
        catch (KernelException)
        {
            return null;
        }
    }

    /// <summary>Docker's resolver listens here, or did when the redirect was installed: dockerd may be restarting.</summary>
    public bool HasDockerResolver()
    {
        if (ResolverPorts().Count > 0)
            return true;
        using var kernel = NfTables.Open(netns);
        return OwnedTable.Exists(kernel, ContainerTable.Table);
    }

    /// <returns>Whether the table had to be written.</returns>
    public bool Install(LingeringSocket nft) => netns.Run(() =>
    {
        var table = new ContainerTable(container, IsIsolated(OtherLinks().Count > 0) ? [] : ResolverPorts());
        var written = nft.Use(netns, kernel => Write(kernel, table));
        // After the table, which guards it.
        if (Sysctl.Read(RouteLocalnet) == Off)
            Sysctl.Write(RouteLocalnet, TurnedOnByUs);
        return written;
    });

    public void Remove(LingeringSocket nft) => netns.Run(() =>
    {
        if (Sysctl.Read(RouteLocalnet) == TurnedOnByUs)
            Sysctl.Write(RouteLocalnet, Off);
        nft.Use(netns, kernel => OwnedTable.Remove(kernel, ContainerTable.Table));
    });

    /// <summary>
    /// NAT rules see only a flow's first packet. A program that uses one socket for all its queries, as nginx does, would otherwise
    /// stay with Docker's resolver for ever.
    /// </summary>
    public void ForgetDirectFlows()
    {
        using var conntrack = Conntrack.Open(netns);
        conntrack.Delete(conntrack.List(NfFamily.IPv4).FindAll(flow =>
            flow.Original is { Protocol: RedirectRules.Udp, DestinationPort: DnsPorts.Standard }
            && flow.Reply.Source.Equals(DockerDns.Resolver) && !flow.Original.Source.Equals(ContainerTable.RelaySource)));
    }

    /// <summary>The socket goes through Docker's own NAT rule, so it finds the resolver's new port after dockerd restarts.</summary>
    /// <param name="hasNodeUpstreams">This node is configured with other upstream servers than the host's, which Docker would use.</param>
    /// <returns>Null: the container is isolated.</returns>
    public ClientResolver? OpenResolver(SocketType type, bool hasNodeUpstreams) => netns.Run(() =>
    {
        var otherLinks = OtherLinks();
        if (IsIsolated(otherLinks.Count > 0))
            return null;
        var socket = new Socket(AddressFamily.InterNetwork, type, ProtocolType.Unspecified);
        try
        {
            socket.Bind(new IPEndPoint(ContainerTable.RelaySource, 0));
            return new ClientResolver(socket, new IPEndPoint(DockerDns.Resolver, DnsPorts.Standard), container switch
            {
                { HasOwnUpstreams: true } => ClientUpstreams.Own,
                { HasOwnUpstreams: false, IsInternal: false } when hasNodeUpstreams => ClientUpstreams.Node,
                _ => ClientUpstreams.Host,
            }, otherLinks.Count > 0)
            {
                OtherAddresses = otherLinks.Count > 0 ? AddressesOf(otherLinks) : [],
            };
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    });

    public void Dispose() => netns.Dispose();

    private static bool Write(NfTables kernel, ContainerTable table)
    {
        var (preferred, plain) = (table.Build(checksLinks: true), table.Build(checksLinks: false));
        if (preferred.IsIn(kernel) || plain.IsIn(kernel))
            return false;
        try
        {
            preferred.Replace(kernel);
        }
        catch (NetlinkException)
        {
            plain.Replace(kernel);
        }
        return true;
    }

    /// <summary>
    /// Docker's resolver has nothing to add for such a container, and must not get its queries: older releases of Docker forward them
    /// from the host's namespace if the host's name server is on a loopback address (CVE-2024-29018).
    /// </summary>
    private bool IsIsolated(bool hasOtherNetworks) => container is { IsInternal: true, HasOwnUpstreams: not true } && !hasOtherNetworks;

    /// <returns>The indexes of the interfaces that are on other networks than overlay networks.</returns>
    private List<int> OtherLinks()
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        return new RouteLinks(socket).Dump()
            .FindAll(link => link is { IsUp: true, Name: not "lo" } && container.Links.All(ours => ours.Mac != link.Mac))
            .ConvertAll(link => link.Index);
    }

    private List<(IPAddress, int)> AddressesOf(List<int> links)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        return new RouteAddresses(socket).Dump().FindAll(one => links.Contains(one.Interface))
            .ConvertAll(one => (one.Address, one.PrefixLength));
    }

    private List<(byte Protocol, int Port)> ResolverPorts()
    {
        try
        {
            using var socket = NetlinkSocket.Open(NetlinkProtocol.SockDiag, netns);
            return
            [
                .. SockDiag.DumpFamilies(socket, RedirectRules.Udp).Concat(SockDiag.Listeners(socket, port: 0))
                    .Where(one => one.Local.Address.Equals(DockerDns.Resolver) && one.Remote.Port == 0)
                    .Select(one => (one.Protocol, one.Local.Port)),
            ];
        }
        catch (KernelException)
        {
            // This kernel cannot list sockets. The redirect itself does not need the ports.
            return [];
        }
    }
}
