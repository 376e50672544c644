using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Flows;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>
/// An address that two MACs claim by ARP or neighbour discovery. An address that moves, even back and forth, is announced by its new
/// owner, and the old one stops answering.
/// </summary>
internal sealed class NeighbourRule(RuleContext context) : FindingRule(context)
{
    private const long SameRequestNs = 200_000_000, WindowNs = 10_000_000_000;

    // More changes of owner within the window than a failover and its return, with their repeated announcements, explain.
    private const int MaxChanges = 5;
    private readonly RecentTable<(object Segment, int? Vlan, int? Vni, IPAddress Address), Claims> _addresses = new();

    // Two hosts' answers to one request may each be seen only on their own host.
    private readonly RecentTable<(MacAddress Asker, int? Vlan, IPAddress Address), (MacAddress Owner, long TimeNs)> _answers = new();

    public override void See(in CapturedPacket captured)
    {
        var packet = captured.Inner;
        if (packet.Arp is { } arp && !IPAddress.Any.Equals(arp.Sender) && (arp.Operation == ArpMessage.Reply || arp.Gratuitous))
            Claim(captured, arp.Sender, arp.SenderMac, isAnnouncement: arp.Gratuitous);
        else if (packet.Icmp is { NeighbourAdvertisement: true, Target: { } target, LinkAddress: { } mac })
            Claim(captured, target, mac, isAnnouncement: packet.Ip!.Destination.IsIPv6Multicast);
    }

    private void Claim(in CapturedPacket captured, IPAddress address, MacAddress mac, bool isAnnouncement)
    {
        // The containers' ports of one node are one segment, and each shows only its own container's answers.
        object segment = captured.Interface.IsContainer ? captured.Interface.Origin : captured.Place;
        var (key, nowNs) = ((segment, captured.Inner.Ethernet?.Vlan, captured.Packet.Vxlan?.Vni, address), captured.TimeNs);
        if (!_addresses.TryGet(key, out var claims) || nowNs - claims.LastNs > WindowNs)
            _addresses.Set(key, claims = new Claims { Owner = mac });
        var rival = isAnnouncement ? null : OtherAnswer(captured, address, mac);
        if (claims.Owner != mac)
        {
            var isReturn = claims.Former == mac && nowNs - claims.ChangedNs < WindowNs;
            (claims.Changes, claims.FirstChangeNs) = isReturn && nowNs - claims.FirstChangeNs < WindowNs
                ? (claims.Changes + 1, claims.FirstChangeNs)
                : (1, nowNs);
            // Both answer one request, or the former owner answers again without having taken the address back.
            var bothAnswer = !isAnnouncement && !claims.WasAnnounced && nowNs - claims.LastNs < SameRequestNs;
            if (bothAnswer || (!isAnnouncement && isReturn && nowNs - claims.ChangedNs > SameRequestNs) || claims.Changes > MaxChanges)
                rival = claims.Owner;
            (claims.Former, claims.Owner, claims.ChangedNs) = (claims.Owner, mac, nowNs);
        }
        (claims.LastNs, claims.WasAnnounced) = (nowNs, isAnnouncement);
        if (rival is not null && Context.Cluster?.WasRemoved(address, nowNs) != true)
            Log.Error("address.two-owners", address.ToString(), $"duplicate address: {rival} and {mac} both answer ARP or ND for it",
                "find both owners by their MAC addresses ('overlaynet endpoint ls', 'ip neigh'), " +
                    "and remove the IP address from one of them", captured);
    }

    /// <summary>Another MAC address that has just answered the same host.</summary>
    private MacAddress? OtherAnswer(in CapturedPacket captured, IPAddress address, MacAddress mac)
    {
        if (captured.Inner.Ethernet is not { } frame)
            return null;
        var key = (frame.Destination, frame.Vlan, address);
        var isOther = _answers.TryGet(key, out var last) && last.Owner != mac && captured.TimeNs - last.TimeNs < SameRequestNs;
        _answers.Set(key, (mac, captured.TimeNs));
        return isOther ? last.Owner : null;
    }

    private sealed class Claims
    {
        public MacAddress Owner { get; set; }

        public MacAddress? Former { get; set; }

        public long LastNs { get; set; }

        public bool WasAnnounced { get; set; }

        public long ChangedNs { get; set; }

        public long FirstChangeNs { get; set; }

        public int Changes { get; set; }
    }
}
