using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Live;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>Asks a link, by ARP or neighbour discovery, which machines have an address.</summary>
internal static class NeighbourEvidence
{
    private const int SnapLength = 128, NeighbourAdvertisement = 136;
    private static readonly TimeSpan Timeout = TimeSpan.FromMilliseconds(150);

    /// <summary>Why a packet that passed all hooks did not get to its next hop.</summary>
    public static ProbeCause? Stop(ProbeNamespace place, NetworkNamespace netns, NamespaceReading reading, int device, IPAddress next)
    {
        if (reading.Neighbours.FirstOrDefault(one => one.Interface == device && one.Address.Equals(next)) is not { } entry)
            return null;
        var link = reading.Link(reading.NameOf(device))!;
        if (entry.State.HasFlag(NeighbourState.Failed) || entry.State.HasFlag(NeighbourState.Incomplete))
            return new ProbeCause($"not sent, because {next} does not answer ARP or neighbour discovery on {link.Name}",
                $"check that the machine with {next} is running and connected to the network of {link.Name}, " +
                "and that no switch, port security setting or firewall filters its replies ('nft list ruleset arp' and arp_ignore there)");
        if (!place.IsHost || ObjectNames.IsTransit(next))
            return null;
        var owners = Owners(netns, reading, link, [next])[next].ToList();
        if (owners.Count > 1)
            return new ProbeCause($"sent to {entry.Mac}, but several MAC addresses answer for {next}: {string.Join(", ", owners)}",
                "unless these are interfaces of one host, this is an address conflict: give the other machine another address");
        return owners is not [var owner] || owner == entry.Mac ? null : new ProbeCause(
            $"sent to {entry.Mac} by a {(entry.State.HasFlag(NeighbourState.Permanent) ? "static" : "cached")} neighbour entry, " +
            $"but {next} has the MAC address {owner}", $"ip neigh del {next} dev {link.Name}, and find out what added this entry");
    }

    /// <returns>The MAC addresses that answer for each address, without the namespace's own.</returns>
    public static ILookup<IPAddress, MacAddress> Owners(NetworkNamespace netns, NamespaceReading reading, Link link,
        IReadOnlyList<IPAddress> addresses) =>
        (link is { IsUp: true, Mac.Value: not 0 } ? Ask(netns, reading, link, addresses) : [])
            .Select(packet => packet switch
            {
                { Arp: { Operation: ArpMessage.Reply } arp } => (Address: arp.Sender, Mac: arp.SenderMac),
                { Icmp: { Type: NeighbourAdvertisement, Target: { } target, LinkAddress: { } mac } } => (Address: target, Mac: mac),
                _ => default,
            })
            .Where(owner => addresses.Contains(owner.Address) && reading.Links.All(own => own.Mac != owner.Mac))
            .Distinct().ToLookup(owner => owner.Address, owner => owner.Mac);

    private static List<DecodedPacket> Ask(NetworkNamespace netns, NamespaceReading reading, Link link, IReadOnlyList<IPAddress> addresses)
    {
        using var capture = new FixedCapture(SnapLength);
        capture.Open(new CapturePoint(link.Name, Descriptor.PathOf(netns.Fd), link.Name, "arp or icmp6"));
        using var sender = netns.Run(() => new PacketSender(link.Index));
        var linkLocal = reading.Addresses.FirstOrDefault(entry => entry.Interface == link.Index && entry.Address.IsIPv6LinkLocal)?.Address;
        foreach (var address in addresses)
        {
            if (address.AddressFamily == AddressFamily.InterNetwork)
                sender.TrySend(LinkAnnouncement.ArpProbe(address, link.Mac!.Value));
            else if (linkLocal is not null)
                sender.TrySend(LinkAnnouncement.NeighbourSolicitation(linkLocal, address, link.Mac!.Value));
        }
        using var stop = new CancellationTokenSource(Timeout);
        return capture.Run(stop.Token);
    }
}
