using System.Collections.Immutable;
using System.Net;
using OverlayNet.Daemon.Planners;
using OverlayNet.Kernel;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>
/// Finds the routers that advertise a set's VRIDs and neither hold its lease nor take part in its VRRP election. Only
/// <see cref="Current"/> is thread-safe.
/// </summary>
internal sealed class RivalRouters
{
    // A new holder is heard a moment before the registry names it.
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(2);
    private readonly Dictionary<IPAddress, TimeSpan> _firstHeard = [];
    private readonly HashSet<IPAddress> _reported = [];
    private IPAddress[] _current = [];

    /// <summary>The hosts that seem to answer for the addresses beside their owner.</summary>
    public IReadOnlyList<IPAddress> Current => Volatile.Read(ref _current);

    /// <param name="holder">In fenced mode, the addresses that the lease's holder advertises from.</param>
    /// <returns>An alarm for each new rival of a fenced floating VIP. In plain VRRP the routers raise their own.</returns>
    public List<string> Update(FloatingVipPlan plan, ImmutableArray<VrrpRouter> routers, IReadOnlyCollection<IPAddress> holder)
    {
        var rivals = Heard(plan, routers, holder).ToList();
        foreach (var gone in _firstHeard.Keys.Except(rivals.Select(rival => rival.Source)).ToList())
            _firstHeard.Remove(gone);
        rivals.ForEach(rival => _firstHeard.TryAdd(rival.Source, BootClock.Now));
        // An address that the holder has stopped using is still remembered for some seconds, but is not heard again.
        var lasting = rivals.FindAll(rival => rival.HeardAt >= _firstHeard[rival.Source] + Grace);
        Volatile.Write(ref _current, [.. lasting.Select(rival => rival.Source).Distinct()]);
        var alarms = new List<string>();
        foreach (var (index, source, priority, _) in lasting)
        {
            // A router has already reported a sender whose packets it refuses, with the cause.
            if (plan.Fenced && !routers[index].Raised.Any(raised => raised.Peer.Equals(source) && raised.Kind != VrrpAlarm.UnfencedPeer)
                && _reported.Add(source))
                alarms.Add($"VRID {plan.Members[index].Config.VirtualRouterId} is in use " +
                    $"on {plan.Members[index].Interface} by {source} (priority {priority}), " +
                    "which does not hold this floating VIP's lease: stop that router, or give this floating VIP another --vrid");
        }
        return alarms;
    }

    private static IEnumerable<(int Index, IPAddress Source, int Priority, TimeSpan HeardAt)> Heard(
        FloatingVipPlan plan, ImmutableArray<VrrpRouter> routers, IReadOnlyCollection<IPAddress> holder)
    {
        foreach (var (index, router) in routers.Index())
        {
            foreach (var heard in router.Heard.Values)
            {
                var advertisement = heard.Advertisement;
                var silent = BootClock.Now - heard.At > TimeSpan.FromSeconds(3) + 3 * VrrpTimers.FromCentiseconds(advertisement.IntervalCs);
                if (silent || advertisement.Priority == 0 || advertisement.Source.Equals(router.LocalAddress))
                    continue;
                // In plain VRRP, two routers that understand each other elect one master.
                var isExpected = plan.Fenced
                    ? holder.Contains(advertisement.Source)
                    : advertisement.Refusal == VrrpPacketError.None && advertisement.Version == router.Config.Version;
                if (!isExpected)
                    yield return (index, advertisement.Source, advertisement.Priority, heard.At);
            }
        }
    }
}
