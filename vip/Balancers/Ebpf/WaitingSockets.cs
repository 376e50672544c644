using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Ebpf;

/// <summary>
/// A UDP socket that connects while a service has no backend is connected to the VIP itself. The network's namespace serves it, so backends
/// would see the node's address for as long as it lives. This connects such sockets again once eBPF can give them a backend.
/// </summary>
internal sealed class WaitingSockets
{
    private readonly HashSet<(string Network, IPAddress Vip)> _due = [];

    /// <param name="before">Null: this process has not balanced the service yet.</param>
    internal void Note(string networkId, VipService? before, VipService service) =>
        _due.UnionWith(ServedVips(service).Except(before is null ? [] : ServedVips(before)).Select(vip => (networkId, vip)));

    /// <returns>How many sockets now have a backend. The others keep working through the network's namespace.</returns>
    internal int Reconnect(IReadOnlyList<VipNetwork> networks)
    {
        if (_due.Count == 0)
            return 0;
        var concerned = _due.Select(one => one.Network).ToHashSet();
        var peers = (
            from network in networks
            where concerned.Contains(network.Id)
            from socket in network.Tasks.SelectMany(task => UdpSocketsOf(task.NetnsPath))
            let peer = socket.Remote.Address
            where socket.Inode != 0 && _due.Contains((network.Id, peer.Unmapped()))
            select (socket.Inode, socket.Remote)).DistinctBy(socket => socket.Inode).ToDictionary();
        _due.Clear();
        return peers.Count - SocketReaper.Connect(peers).Count;
    }

    private static IEnumerable<IPAddress> ServedVips(VipService service) =>
        service.BalancedPorts.Count > 0 && service.BalancedPorts.All(port => port.Protocol != VipPort.Udp) ? []
        : service.Addresses.Where(vip =>
            service.RealServers.Any(real => real.AddressIn(vip.AddressFamily) is not null && real.WeightIn(vip.AddressFamily) > 0));

    private static List<DiagSocket> UdpSocketsOf(string path)
    {
        try
        {
            using var netns = NetworkNamespace.Open(path);
            using var netlink = NetlinkSocket.Open(NetlinkProtocol.SockDiag, netns);
            return [.. SockDiag.DumpFamilies(netlink, VipPort.Udp)];
        }
        catch (KernelException)
        {
            // The container has ended.
            return [];
        }
    }
}
