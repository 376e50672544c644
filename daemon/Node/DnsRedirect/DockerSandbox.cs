using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>The namespace of a container that has Docker's resolver.</summary>
internal sealed class DockerSandbox(RedirectedContainer container, NetworkNamespace netns) : Sandbox(container, netns)
{
    // Any value but 0 turns the setting on. Ours differs from the usual 1, so that only our own change is ever undone.
    private const string RouteLocalnet = "net/ipv4/conf/all/route_localnet", Off = "0", TurnedOnByUs = "53";

    /// <summary>Docker's resolver listens here, or did when the redirect was installed: dockerd may be restarting.</summary>
    public bool HasDockerResolver()
    {
        if (ResolverPorts().Count > 0)
            return true;
        using var kernel = NfTables.Open(Netns);
        return OwnedTable.Exists(kernel, ContainerTable.Table);
    }

    public override bool Install(LingeringSocket nft) => Netns.Run(() =>
    {
        var table = new ContainerTable(Container, IsIsolated(OtherLinks().Exists(link => link.IsUp)) ? [] : ResolverPorts());
        if (Sysctl.Read(RouteLocalnet) == Off)
            SetRouteLocalnet(nft, TurnedOnByUs);
        return nft.Use(Netns, kernel => Write(kernel, table));
    });

    public override void Remove(LingeringSocket nft) => Netns.Run(() =>
    {
        if (Sysctl.Read(RouteLocalnet) == TurnedOnByUs)
            SetRouteLocalnet(nft, Off);
        nft.Use(Netns, kernel => OwnedTable.Remove(kernel, ContainerTable.Table));
    });

    /// <summary>The socket goes through Docker's own NAT rule, so it finds the resolver's new port after dockerd restarts.</summary>
    public override ClientResolver? OpenResolver(SocketType type, bool hasNodeUpstreams) => Netns.Run(() =>
    {
        var otherLinks = OtherLinks().FindAll(link => link.IsUp);
        if (IsIsolated(otherLinks.Count > 0))
            return null;
        var swarmLinks = Container.Links.Where(link => link.IsOfSwarm).Select(link => (link.Address, link.Subnet.PrefixLength)).ToList();
        List<(IPAddress, int)> otherAddresses = [.. AddressesOf(otherLinks), .. swarmLinks];
        // Some fixes of CVE-2024-29018, such as Debian 12's, make Docker forward no query while it knows no gateway of the container:
        // on an internal network, and after the network that gave it the gateway has been disconnected.
        List<IPAddress> servers = [DockerDns.Resolver, .. Container.DockerServers.Where(HostIPv6.IsUsable)];
        var upstreams = Container switch
        {
            { HasOwnUpstreams: true } => ClientUpstreams.Own,
            { HasOwnUpstreams: false, IsInternal: false } when hasNodeUpstreams || Container.HasHostUpstreams => ClientUpstreams.Node,
            _ => ClientUpstreams.Host,
        };
        return new ClientResolver(SocketFor(servers, type), servers.ConvertAll(server => new IPEndPoint(server, DnsPorts.Standard)),
            upstreams, HasOtherNetworks: otherLinks.Count + swarmLinks.Count > 0)
        {
            LoopbackSource = ContainerTable.RelaySource,
            OtherAddresses = otherAddresses,
            HasListedNeighbours = swarmLinks.Count == 0,
        };
    });

    protected override bool Bypasses(TrackedFlow flow) =>
        flow.Reply.Source.Equals(DockerDns.Resolver) && !flow.Original.Source.Equals(ContainerTable.RelaySource);

    /// <summary>The redirect loses queries while the setting is off, and the setting must not be on without the guard.</summary>
    private void SetRouteLocalnet(LingeringSocket nft, string value)
    {
        nft.Use(Netns, ContainerTable.GuardOnly.Replace);
        Sysctl.Write(RouteLocalnet, value);
    }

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
    private bool IsIsolated(bool hasOtherNetworks) => Container is { IsInternal: true, HasOwnUpstreams: not true } && !hasOtherNetworks;

    private List<(byte Protocol, int Port)> ResolverPorts()
    {
        try
        {
            using var socket = NetlinkSocket.Open(NetlinkProtocol.SockDiag, Netns);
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
