using System.Net;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Selections;

/// <summary>
/// The packets from, to and about an address on the host, and the advertisements of its virtual router. The address need not be in the
/// registry: it may be keepalived's, or be created later.
/// </summary>
internal sealed class FloatingVipSelection(IPAddress address, string nodeId) : Selection
{
    // Where the address has been advertised. Another router that uses the same VRID there competes for it.
    private readonly HashSet<(string Point, int? Vlan, int Vrid)> _routers = [];

    public override CaptureScope ScopeIn(ClusterView view) => new()
    {
        HostFilter = $"host {address} or {VrrpFilter} or icmp or icmp6",
        SegmentAddress = address,
        SegmentInterface = InterfaceIn(view),
    };

    public override bool Contains(in CapturedPacket captured, ClusterView view)
    {
        var packet = captured.Packet;
        if (packet.Vrrp is not { } advertisement)
            return Mentions(packet, address.Equals);
        var router = (captured.Interface.Name, packet.Ethernet?.Vlan, advertisement.VirtualRouterId);
        var isOfFamily = packet.Ip!.Source.AddressFamily == address.AddressFamily;
        if (advertisement.Addresses.Contains(address))
        {
            _routers.Add(router);
            return true;
        }
        if (isOfFamily && _routers.Contains(router))
            return true;
        // An excluded address is in no advertisement, and may be of the other family.
        return router.Vlan is null or 0 && captured.Interface.HostLink == InterfaceIn(view) && view.FloatingVipsAt[address].Any(
            vip => vip.Vrid == advertisement.VirtualRouterId && (isOfFamily || !vip.HasFamily(address.AddressFamily)));
    }

    private string? InterfaceIn(ClusterView view) =>
        view.Node(nodeId) is { } self ? view.FloatingVipsAt[address].FirstOrDefault()?.InterfaceOn(self) : null;
}
