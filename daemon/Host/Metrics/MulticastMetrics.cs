using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Metrics;

/// <summary>The metric of multicast networks.</summary>
internal static class MulticastMetrics
{
    public static void Write(Exposition page, Snapshot snapshot, string nodeId) => page.Counter(
        "overlaynet_multicast_dropped_packets_total", "Multicast and broadcast packets over the rate limit, which did not leave this node",
        from network in snapshot.Networks.Values
        where network.Multicast
        let dropped = Dropped(ObjectNames.Netns(nodeId, network))
        where dropped is not null
        select new Sample(dropped.Value, ("network", network.Name)));

    /// <returns>Null: this node does not have the network.</returns>
    private static long? Dropped(string name)
    {
        try
        {
            using var netns = NamedNamespaces.OpenPinned(name);
            using var kernel = NfTables.Open(netns);
            return Overlay.Multicast.Dropped(kernel);
        }
        catch (KernelException)
        {
            return null;
        }
    }
}
