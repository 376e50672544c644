using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>Listens for the changes of the host that concern floating VIPs: their tracks, their interfaces and their gates.</summary>
internal sealed class VipHostMonitor : IDisposable
{
    private readonly Action _changed;
    private readonly IDisposable[] _listeners;
    private bool _needsRepair;

    /// <param name="changed">Called on the monitor's threads.</param>
    public VipHostMonitor(Action changed)
    {
        _changed = changed;
        _listeners =
        [
            new NetlinkMonitor(
                null, RouteGroups.Links | RouteGroups.Routes | RouteGroups.Addresses | RouteGroups.Rules, Notice, RequestRepair),
            ChangeListener.OfNfTables(RequestRepair),
            ChangeListener.OfTrafficControl(RequestRepair),
        ];
    }

    /// <summary>Whether a change since the last call may have damaged a gate or a filter.</summary>
    public bool TakeRepair() => Interlocked.Exchange(ref _needsRepair, false);

    public void Dispose() => Array.ForEach(_listeners, listener => listener.Dispose());

    // A VIP's own address is written again with every renewal of its lease: that is no news, and neither is its route.
    private void Notice(RouteNotification change)
    {
        if (change is
            {
                Removed: false, Subject: LinkAddress { Protocol: VrrpInterface.VirtualProtocol }
            or Kernel.Netlink.Route { Protocol: VrrpInterface.VirtualProtocol } or RoutingRule
            })
            return;
        if (change.Subject is not Kernel.Netlink.Route { Protocol: not VrrpInterface.VirtualProtocol } route)
            RequestRepair();
        // Tracks follow only this table. Every floating address brings a route in the local one.
        else if (route.Table == Kernel.Netlink.Route.MainTable)
            _changed();
    }

    private void RequestRepair()
    {
        Volatile.Write(ref _needsRepair, true);
        _changed();
    }
}
