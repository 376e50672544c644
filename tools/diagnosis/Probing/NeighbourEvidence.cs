using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>Asks a link, by ARP or neighbour discovery, which machines have an address.</summary>
internal static class NeighbourEvidence
{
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
            .Where(owner => addresses.Contains(owner.Address) && reading.Links.All(own => own.Mac != owner.Mac))
            .Distinct().ToLookup(owner => owner.Address, owner => owner.Mac);

    private static List<(IPAddress Address, MacAddress Mac)> Ask(NetworkNamespace netns, NamespaceReading reading, Link link,
        IReadOnlyList<IPAddress> addresses)
    {
        using var arp = netns.Run(() => new NeighbourSocket(link.Index, link.Mac!.Value, AddressFamily.InterNetwork));
        using var discovery = netns.Run(() => new NeighbourSocket(link.Index, link.Mac!.Value, AddressFamily.InterNetworkV6));
        var linkLocal = reading.Addresses.FirstOrDefault(entry => entry.Interface == link.Index && entry.Address.IsIPv6LinkLocal)?.Address;
        foreach (var address in addresses)
        {
            // Without a sender address, the request changes nobody's ARP cache (RFC 5227 section 2.1.1).
            if (address.AddressFamily == AddressFamily.InterNetwork)
                arp.Ask(IPAddress.Any, address);
            else if (linkLocal is not null)
                discovery.Ask(linkLocal, address);
        }
        Thread.Sleep(Timeout);
        return [.. arp.ReadReplies(), .. discovery.ReadReplies()];
    }
}
