using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Ebpf;

/// <summary>
/// Sockets that connect(2) bound to backends that they have to leave: nothing in the kernel moves them. Namespaces are
/// opened only for as long as a look takes.
/// </summary>
/// <param name="maps">Where programs keep the bindings.</param>
/// <param name="netnsPaths">The containers to look into.</param>
/// <param name="doomed">Whether a binding's real server and generation are among those.</param>
internal sealed class SocketReaper(SocketMaps maps, IReadOnlyCollection<string> netnsPaths, Func<uint, uint, bool> doomed)
{
    /// <summary>Namespaces that could not be looked into.</summary>
    internal List<(string Path, KernelException Error)> Errors { get; } = [];

    /// <summary>Destroys all of them: their owners' next calls fail with ECONNABORTED.</summary>
    /// <returns>How many.</returns>
    internal int Destroy() => Visit([VipPort.Tcp, VipPort.Udp], (netlink, found, _) => SockDiag.Destroy(netlink, found));

    /// <summary>
    /// Connects datagram sockets to their VIP again, and so to another real server, without their owners' knowing. Those
    /// whose owner cannot be seen are destroyed.
    /// </summary>
    /// <param name="agrees">Whether a socket may keep its peer.</param>
    /// <returns>How many were moved and destroyed.</returns>
    internal (int Moved, int Destroyed) MoveDatagrams(Func<SocketOrigin, IPEndPoint, bool> agrees)
    {
        var bound = new Dictionary<uint, IPEndPoint>();
        Visit([VipPort.Udp],
            (_, found, origin) => found.Inode != 0 && !agrees(origin, found.Remote) && bound.TryAdd(found.Inode, origin.Vip));
        var lost = Connect(bound);
        var destroyed = lost.Count == 0
            ? 0
            : Visit([VipPort.Udp], (netlink, found, _) => lost.Contains(found.Inode) && SockDiag.Destroy(netlink, found));
        return (bound.Count - lost.Count, destroyed);
    }

    /// <summary>Connects other processes' datagram sockets, given by inode, to these peers.</summary>
    /// <returns>The sockets whose owner cannot be seen, or that the kernel did not connect.</returns>
    internal static HashSet<uint> Connect(Dictionary<uint, IPEndPoint> peers)
    {
        if (peers.Count == 0)
            return [];
        var holders = ForeignSockets.Find(peers.Keys.ToHashSet());
        var lost = peers.Keys.Where(inode => !holders.ContainsKey(inode)).ToHashSet();
        foreach (var (inode, holder) in holders)
        {
            try
            {
                ForeignSockets.Connect(holder, inode, peers[inode]);
            }
            catch (KernelException)
            {
                lost.Add(inode);
            }
        }
        return lost;
    }

    private int Visit(ReadOnlySpan<byte> protocols, Func<NetlinkSocket, DiagSocket, SocketOrigin, bool> act)
    {
        var acted = 0;
        foreach (var path in netnsPaths)
        {
            try
            {
                using var netns = NetworkNamespace.Open(path);
                using var netlink = NetlinkSocket.Open(NetlinkProtocol.SockDiag, netns);
                foreach (var protocol in protocols)
                {
                    foreach (var found in SockDiag.DumpFamilies(netlink, protocol, maps.Sockets.Fd))
                    {
                        if (SocketOrigin.Of(maps, found) is { } origin
                            && doomed(origin.Backend, origin.Generation) && act(netlink, found, origin))
                            acted++;
                    }
                }
            }
            catch (KernelException e)
            {
                Errors.Add((path, e));
            }
        }
        return acted;
    }
}
