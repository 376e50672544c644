using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Balancers.Ebpf;

namespace OverlayNet.Vip.Balancers.Nft;

/// <summary>
/// Finds the containers that need NAT rules even for the services that eBPF balances: those on more networks than eBPF serves, and
/// routers. The network's namespace has no route back to a router's clients, so it cannot serve them.
/// </summary>
internal sealed class FullTableContainers
{
    // By path, as of the last resync of the container's networks.
    private Dictionary<string, (int Networks, bool IsRouter)> _known = [];

    /// <param name="aliases">For a namespace with several paths, the one that stands for it.</param>
    /// <returns>The paths of their namespaces.</returns>
    internal HashSet<string> Find(VipConfig config, Dictionary<string, string> aliases)
    {
        var containers =
            from network in config.Networks
            from task in network.Tasks
            group network by aliases.GetValueOrDefault(task.NetnsPath, task.NetnsPath) into networks
            where networks.Any(UsesEbpf)
            select networks;
        var (before, found) = (_known, new HashSet<string>());
        _known = [];
        foreach (var networks in containers)
        {
            var (path, count) = (networks.Key, networks.Count());
            var isRouter = before.TryGetValue(path, out var known) && known.Networks == count && !networks.Any(config.Compares)
                ? known.IsRouter
                : IsRouter(path);
            _known[path] = (count, isRouter);
            if (isRouter || networks.Count(UsesEbpf) > SocketTables.MaxNetworks)
                found.Add(path);
        }
        return found;
    }

    private static bool UsesEbpf(VipNetwork network) => network.ContainerServices is not null;

    /// <summary>
    /// Namespaces inherit the host's forwarding setting, so it also takes two links, which may both be ours. A container that has
    /// forwarded packets stays a router while a link is missing, as when a VPN reconnects.
    /// </summary>
    private static bool IsRouter(string path)
    {
        const int loopback = 1;
        try
        {
            using var netns = NetworkNamespace.Open(path);
            using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
            var links = new RouteLinks(socket).Dump().FindAll(link => link is { IsUp: true, Index: not loopback });
            // The dump leaves out force_forwarding (Linux 6.17).
            var mayForward = new RouteNetconf(socket).Forwarding().Exists(setting => setting.Value != 0)
                || netns.Run(() => links.Exists(link => Sysctl.Read($"net/ipv6/conf/{link.Name}/force_forwarding") == "1"));
            return mayForward && (links.Count > 1 || netns.Run(IpStatistics.HasForwarded));
        }
        catch (KernelException)
        {
            // Writing its tables fails too, and reports why.
            return false;
        }
    }
}
