using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>A container's network namespace, opened for one operation on its DNS redirect.</summary>
internal abstract class Sandbox(RedirectedContainer container, NetworkNamespace netns) : IDisposable
{
    protected RedirectedContainer Container => container;

    protected NetworkNamespace Netns => netns;

    /// <returns>Null: the namespace does not exist yet, or not any more.</returns>
    public static Sandbox? Open(RedirectedContainer container) => container.OtherServers.Any()
        ? Open(container, netns => new BridgeSandbox(container, netns))
        : Open(container, netns => new DockerSandbox(container, netns));

    /// <inheritdoc cref="Open(RedirectedContainer)"/>
    public static T? Open<T>(RedirectedContainer container, Func<NetworkNamespace, T> create)
        where T : Sandbox
    {
        try
        {
            return create(NamespaceIdentity.Open(container.Netns, container.NetnsIdentity));
        }
        catch (KernelException)
        {
            return null;
        }
    }

    /// <returns>Whether a table had to be written.</returns>
    public abstract bool Install(LingeringSocket nft);

    public abstract void Remove(LingeringSocket nft);

    /// <summary>Opens a socket to the resolver that the container's runtime provides.</summary>
    /// <param name="hasNodeUpstreams">This node is configured with other upstream servers than the host's, which that resolver uses.</param>
    /// <returns>Null: there is none to ask.</returns>
    public abstract ClientResolver? OpenResolver(SocketType type, bool hasNodeUpstreams);

    /// <summary>
    /// NAT rules see only a flow's first packet. A program that uses one socket for all its queries, as nginx does, would otherwise
    /// never notice that the redirect has come or gone.
    /// </summary>
    public void ForgetBypassingFlows() => ForgetFlows(Bypasses);

    /// <summary>The interfaces that are on other networks than overlay networks.</summary>
    public List<Link> OtherLinks()
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        return new RouteLinks(socket).Dump().FindAll(link => link.Name != "lo" && container.Links.All(ours => ours.Mac != link.Mac));
    }

    public void Dispose() => netns.Dispose();

    /// <summary>Whether a UDP flow to port 53 is one that the redirect would have caught.</summary>
    protected abstract bool Bypasses(TrackedFlow flow);

    /// <summary>A socket in the container that can be connected to any of these servers.</summary>
    protected Socket SocketFor(IReadOnlyList<IPAddress> servers, SocketType type) => netns.Run(() =>
        servers.All(server => server.AddressFamily == AddressFamily.InterNetwork)
            ? new Socket(AddressFamily.InterNetwork, type, ProtocolType.Unspecified)
            : new Socket(AddressFamily.InterNetworkV6, type, ProtocolType.Unspecified) { DualMode = true });

    protected void ForgetFlows(Func<TrackedFlow, bool> which)
    {
        using var conntrack = Conntrack.Open(netns);
        conntrack.Delete(conntrack.List(NfFamily.IPv4)
            .FindAll(flow => flow.Original is { Protocol: RedirectRules.Udp, DestinationPort: DnsPorts.Standard } && which(flow)));
    }

    protected List<(IPAddress, int)> AddressesOf(List<Link> links)
    {
        if (links.Count == 0)
            return [];
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        return new RouteAddresses(socket).Dump().FindAll(one => links.Exists(link => link.Index == one.Interface))
            .ConvertAll(one => (one.Address, one.PrefixLength));
    }
}
