using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Machine;

/// <summary>
/// The resolver's fixed addresses on the host's loopback link. They carry a protocol number of our own (IFA_PROTO,
/// Linux 5.18; linux/if_addr.h), by which they are known as ours when they are to go.
/// </summary>
internal sealed class HostResolverAddresses(IReadOnlyList<IPAddress> addresses)
{
    private const int Loopback = 1;
    private const byte OurProtocol = 0x6f;

    /// <summary>Without the IPv6 addresses while IPv6 is disabled on the loopback link.</summary>
    public static IEnumerable<IPAddress> Usable(IEnumerable<IPAddress> all) =>
        all.Where(address => address.AddressFamily == AddressFamily.InterNetwork || HostIPv6.IsOnLoopback);

    /// <summary>Adds those that are missing.</summary>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public void Ensure()
    {
        if (addresses.Count == 0)
            return;
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        var table = new RouteAddresses(socket);
        var present = table.Dump(Loopback).Select(entry => entry.Address).ToHashSet();
        foreach (var address in Usable(addresses).Where(address => !present.Contains(address)))
        {
            table.Replace(new LinkAddress
            {
                Interface = Loopback,
                Address = address,
                PrefixLength = address.AddressFamily == AddressFamily.InterNetwork ? 32 : 128,
                Flags = AddressFlags.NoDad,
                Protocol = OurProtocol,
            });
        }
    }

    public void Remove()
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        var table = new RouteAddresses(socket);
        // An older kernel forgets the protocol. Nobody else uses the default addresses, but a configured one may be the operator's.
        foreach (var address in table.Dump(Loopback).Where(entry => entry.Protocol == OurProtocol
            || (addresses.Contains(entry.Address) && NodeResolver.DefaultAddresses.Contains(entry.Address))))
            table.Delete(address);
    }
}
