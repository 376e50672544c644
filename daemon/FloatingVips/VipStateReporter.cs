using OverlayNet.Contracts;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>Turns what happens to one set of floating VIPs into calls of their notify programs. Thread-safe and cheap.</summary>
internal sealed class VipStateReporter(VipNotifier notifier)
{
    /// <summary>The virtual router or the fence has entered a state.</summary>
    public void Entered(IReadOnlyList<FloatingVip> vips, string state, int priority, string epoch)
    {
        foreach (var vip in vips)
            notifier.Tell(vip, state, priority, epoch);
    }

    /// <summary>The tracks were evaluated; called before the routers are told of the result.</summary>
    /// <param name="priority">0: a fault, a drain, or a track without its first result.</param>
    /// <param name="pending">A track has no result yet.</param>
    public void Observed(IReadOnlyList<FloatingVip> vips, int priority, bool pending)
    {
    }

    /// <summary>The set no longer runs on this node: the daemon stops, the VIP was removed, or the node left it.</summary>
    public void Stopped(IReadOnlyList<FloatingVip> vips)
    {
    }
}
