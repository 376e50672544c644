using System.Net.Sockets;

namespace OverlayNet.Kernel.Netlink;

/// <summary>The <c>forwarding</c> sysctl of one link and address family.</summary>
/// <param name="Interface">Index of the link, <see cref="All"/> or <see cref="Default"/>.</param>
/// <param name="Value">As it was written. The kernel treats everything but 0 as on.</param>
public sealed record LinkForwarding(AddressFamily Family, int Interface, int Value)
{
    /// <summary>NETCONFA_IFINDEX_ALL and NETCONFA_IFINDEX_DEFAULT.</summary>
    public const int All = -1, Default = -2;
}

/// <summary>Per-link IP settings by rtnetlink (linux/netconf.h): one dump instead of one file for each link.</summary>
public sealed class RouteNetconf(NetlinkSocket socket)
{
    private const ushort AttrInterface = 1, AttrForwarding = 2;

    /// <summary>Of both families, as far as the kernel has them.</summary>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public List<LinkForwarding> Forwarding()
    {
        var writer = new NetlinkMessageWriter(stackalloc byte[64]);
        writer.Begin(RouteMessageType.GetNetconf, NetlinkFlags.Request);
        writer.Struct(new GenericRouteHeader());
        return [.. socket.Dump(ref writer, Parse, "list forwarding settings").OfType<LinkForwarding>()];
    }

    /// <returns>Null: the message is about another setting or family.</returns>
    internal static LinkForwarding? Parse(in NetlinkMessage message)
    {
        var family = message.Header<GenericRouteHeader>().Family;
        int? link = null, value = null;
        foreach (var attribute in message.Attributes<GenericRouteHeader>())
        {
            if (attribute.Type == AttrInterface)
                link = attribute.I32;
            else if (attribute.Type == AttrForwarding)
                value = attribute.I32;
        }
        return link is null || value is null || (family != Libc.AF_INET && family != Libc.AF_INET6)
            ? null
            : new LinkForwarding(family == Libc.AF_INET ? AddressFamily.InterNetwork : AddressFamily.InterNetworkV6, link.Value,
                value.Value);
    }
}
