using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>The addresses that the VRRP advertisements of a set of floating VIPs come from.</summary>
internal static class AdvertisementSources
{
    private const int MaxSources = 16;

    // Without an instance, keepalived may advertise from any address of the interface, and unicast peers must accept that.
    public static IEnumerable<VrrpSource> Own(FloatingVipPlan plan, FloatingVipInstance? instance, HostView host) => instance is not null
        ? plan.Members.Zip(instance.Routers(), (member, router) => new VrrpSource(member.Interface, router.LocalAddress))
            .Where(source => !source.Address.Equals(IPAddress.Any))
        : plan.Members.SelectMany(member => host.Addresses
            .Where(own => own.Interface == host.Link(member.Interface)?.Index && own.Address.AddressFamily == member.Config.Family
                && own.Protocol != VrrpInterface.VirtualProtocol && !plan.Gate.Addresses.Contains(own.Address))
            .Take(MaxSources).Select(own => new VrrpSource(member.Interface, own.Address)));

    // Who may advertise in fenced mode: the holder, from its address at the takeover or from its current one.
    public static List<IPAddress> OfHolder(FloatingVipPlan plan, Snapshot snapshot) =>
        snapshot.VipHolders.GetValueOrDefault(plan.Set) is { NodeId: { } node } holder
            ? [.. holder.Sources, .. snapshot.Nodes.GetValueOrDefault(node)?.VrrpSources?.Select(source => source.Address) ?? []]
            : [];
}
