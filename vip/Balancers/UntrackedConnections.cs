using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers;

/// <summary>
/// The TCP connections that a container had before its first NAT chain. The kernel tracks each only from its next packet. Until then,
/// NAT can give a new connection the same addresses and ports, which resets the older one.
/// </summary>
internal static class UntrackedConnections
{
    private const int ENOENT = 2;

    /// <summary>Gives each a conntrack entry. Call it right after a balancer's table has been loaded or adopted.</summary>
    /// <param name="own">The container's addresses that the table serves.</param>
    /// <exception cref="KernelException">The kernel refused.</exception>
    internal static void Track(NetworkNamespace netns, VipNetwork network, params IPAddress?[] own)
    {
        var connections = OpenConnections(netns).FindAll(connection => own.Contains(connection.Source));
        if (connections.Count == 0)
            return;
        // No translation leads to a VIP. IPVS exempts some of these connections from tracking, so their entries would outlast them.
        var vips = network.Services.Concat(network.OtherServices).SelectMany(service => service.Addresses).ToHashSet();
        using var conntrack = Conntrack.Open(netns);
        conntrack.AddEstablished(connections.FindAll(connection => !vips.Contains(connection.Destination)));
    }

    private static List<FlowTuple> OpenConnections(NetworkNamespace netns)
    {
        using var netlink = NetlinkSocket.Open(NetlinkProtocol.SockDiag, netns);
        try
        {
            return
            [
                .. from socket in SockDiag.DumpFamilies(netlink, VipPort.Tcp)
                   where socket.CarriesData
                   select new FlowTuple(socket.Local.Address.Unmapped(), socket.Remote.Address.Unmapped(), VipPort.Tcp,
                       (ushort)socket.Local.Port, (ushort)socket.Remote.Port),
            ];
        }
        catch (NetlinkException e) when (e.Errno == ENOENT)
        {
            // A kernel without tcp_diag can still balance.
            return [];
        }
    }
}
