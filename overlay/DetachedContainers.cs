using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>
/// Cleans the containers that were detached while no daemon ran. No configuration names them any more, so they are found by their
/// leftover bridge ports.
/// </summary>
internal static class DetachedContainers
{
    private static readonly string[] NamedDirectories = ["/run/netns", "/run/docker/netns"];

    /// <param name="name">The namespace of one of this node's networks.</param>
    /// <param name="attached">The containers that stay, in all networks.</param>
    internal static void Release(string name, IReadOnlyList<LocalEndpoint> attached)
    {
        using var netns = NamedNamespaces.OpenPinned(name);
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        var links = new RouteLinks(socket);
        var (all, wanted) = (links.Dump(), attached.Select(endpoint => endpoint.HostInterface).ToHashSet());
        var stale = all.FindAll(link => link is { Kind: "veth", LinkNetnsId: not null } && !wanted.Contains(link.Name)
            && link.Name.StartsWith(EndpointReconciler.PortPrefix, StringComparison.Ordinal));
        if (stale.Count == 0 || all.Find(link => link.Name == NetworkReconciler.VxlanName)?.Vxlan?.Vni is not { } vni)
            return;
        var staying = attached.Select(endpoint => NamespaceKey.Of(endpoint.Netns)).ToHashSet();
        foreach (var path in Candidates().TakeWhile(_ => stale.Count > 0).DistinctBy(NamespaceKey.Of))
        {
            try
            {
                using var container = NetworkNamespace.Open(path);
                if (links.NetnsId(container) is not { } id || stale.Find(port => port.LinkNetnsId == id) is not { } port)
                    continue;
                stale.Remove(port);
                // The rules first: without the port, the next daemon could not find them.
                RemoveTables(container, vni, isLast: !staying.Contains(NamespaceKey.Of(path)));
                links.Delete(port.Index);
                ContainerEgress.Release(container);
            }
            catch (KernelException)
            {
                // The process has ended, or the name is not a namespace.
            }
        }
    }

    private static IEnumerable<string> Candidates() => NamedDirectories.Where(Directory.Exists).SelectMany(Directory.EnumerateFiles)
        .Concat(ProcessTable.Ids().Select(ProcessTable.NetnsPath));

    /// <param name="isLast">The container is on no other network, so its DNS redirects go too.</param>
    private static void RemoveTables(NetworkNamespace container, int vni, bool isLast)
    {
        string[] names =
            [$"overlaynet-vip-{vni}", $"overlaynet-ipvs-{vni}",
                .. isLast ? ["overlaynet-dns", "overlaynet-bridge-dns"] : Array.Empty<string>()];
        using var nft = NfTables.Open(container);
        foreach (var info in nft.Tables().Where(info => names.Contains(info.Table.Name)))
            OwnedTable.Remove(nft, info.Table);
    }
}
