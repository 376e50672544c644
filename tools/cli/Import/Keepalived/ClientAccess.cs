using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>
/// Packets for a virtual server pass the host's input chains before IPVS takes them. Those for a service are forwarded and skip these
/// chains, so the clients that every host admits become the service's <c>allow-from</c>.
/// </summary>
/// <param name="nodes">All keepalived hosts.</param>
internal sealed class ClientAccess(Imported into, IReadOnlyList<string> nodes, IReadOnlyList<HostFirewall> firewalls,
    IReadOnlyList<VirtualRouter> routers)
{
    private const int ClientPort = 50000;
    private const string ListClients = "list its clients in 'allow-from' before you apply the file";
    private const string MoveRules = "add such rules to the FORWARD chain, as docs/firewall.md shows for published ports";

    // An empty list would admit everybody.
    private static readonly Setting Nobody = new("allow-from", Several: ["127.0.0.1/32"]);

    /// <returns>The <c>allow-from</c> of a service that answers at these addresses; null: it needs none.</returns>
    public Setting? Of(Place place, IReadOnlyList<IPAddress> addresses, ushort port, bool isUdp)
    {
        if (addresses.SelectMany(InstancesWith).FirstOrDefault(instance => instance.DropsPackets) is { } strict)
            return Closed(place, $"with no_accept or vrrp_strict, '{strict.Name}' drops the packets for this virtual server");
        var packets = addresses.Select(
            address => new FilteredPacket(address, address, isUdp ? FilteredPacket.Udp : FilteredPacket.Tcp, ClientPort, port));
        try
        {
            return Listed(place, [.. packets.GroupBy(packet => packet.IPv6).Select(family => OfFamily(place, [.. family]))]);
        }
        catch (Exception e) when (Ruleset.IsMalformed(e))
        {
            return Closed(place, "the firewall has a rule in an unknown format");
        }
    }

    private Setting? Listed(Place place, List<AllowedClients?> families)
    {
        var subnets = families.SelectMany(family => family?.Subnets ?? []).ToList();
        if (families.Contains(null) || subnets.Count > ServiceOptions.MaxAllowedSubnets)
            return Closed(place, "the firewall names too many addresses for 'allow-from'");
        if (families.TrueForAll(family => family!.IsEverybody))
            return null;
        if (subnets.Count == 0)
            return Closed(place, "no client of this virtual server is sure to pass the INPUT chain of every host");
        into.Note(place, "the INPUT chain restricts the clients of this virtual server, and 'allow-from' lists those that it admits now",
            "make later changes in 'allow-from', because the service's traffic does not pass that chain");
        return Imported.Several("allow-from", subnets.Select(subnet => subnet.ToString()));
    }

    private AllowedClients? OfFamily(Place place, List<FilteredPacket> packets)
    {
        var all = Prefixes.Of(packets[0].Destination, 0);
        var known = firewalls.Where(firewall => firewall.Family is null || firewall.Family == all.BaseAddress.AddressFamily).ToList();
        if (nodes.Except(known.Select(firewall => firewall.Node)).ToList() is [var first, ..] unread)
            into.Note(place, $"the {(packets[0].IPv6 ? "IPv6" : "IPv4")} firewall of {string.Join(", ", unread)} was not read, and " +
                "rules in its INPUT chain will not restrict this virtual server", $"import again with --firewall {first}=FILE");
        var probes = known.SelectMany(_ => packets, (firewall, packet) => new FirewallProbe(firewall.Ruleset, packet with
        {
            Input = InstancesWith(packet.Destination).FirstOrDefault(instance => instance.Node == firewall.Node)?.ReceivingInterface,
        })).ToList();
        if (AllowedClients.Of(all, probes) is not { } allowed)
            return null;
        foreach (var rule in allowed.Undecided)
            into.Note(place, $"the firewall rule '{rule}' in chain {rule.Chain} cannot be evaluated, so the clients that depend on it " +
                "are not admitted", $"{MoveRules}, and then add those clients to 'allow-from'");
        var anywhere = AllowedClients.Of(all, probes.ConvertAll(probe => probe with { Packet = probe.Packet with { Input = null } }));
        if (anywhere?.Subnets.SequenceEqual(allowed.Subnets) == false)
            into.Note(place, "the INPUT chain admits some clients only on certain interfaces, which 'allow-from' cannot express",
                $"{MoveRules}, and then set 'allow-from: [{string.Join(", ", allowed.Subnets)}]'");
        return anywhere;
    }

    private IEnumerable<HostInstance> InstancesWith(IPAddress address) =>
        routers.Where(router => router.Has(address)).SelectMany(router => router.Hosts);

    private Setting Closed(Place place, string reason)
    {
        into.Note(place, $"{reason}, so the service admits no outside client", ListClients);
        return Nobody;
    }
}
