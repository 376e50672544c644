using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Files;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>
/// With IPVS, requests pass the host's input and output chains, and NAT replies its forward chain. A service's packets take another path,
/// so the clients that every host admits become the service's <c>allow-from</c>.
/// </summary>
/// <param name="nodes">All keepalived hosts.</param>
internal sealed class ClientAccess(Imported into, IReadOnlyList<string> nodes, IReadOnlyList<HostFirewall> firewalls,
    ILookup<IPAddress, VirtualRouter> routers)
{
    private const int ClientPort = 50000;

    // Earlier chains see a service's packets as they saw the virtual server's.
    private const int TranslationPriority = IngressTables.FloatingPriority;
    private const string ListClients = "list its clients in 'allow-from' before you apply the file";
    private const string MoveRules = "add such rules to the FORWARD chain, as docs/operate/firewall.md shows for published ports";

    // An empty list would admit everybody.
    private static readonly Setting Nobody = new("allow-from", Several: ["127.0.0.1/32"]);

    /// <param name="natServers">Its real servers whose replies come back through the host; port 0 is the virtual server's.</param>
    /// <returns>The <c>allow-from</c> of a service that answers at these addresses; null: it needs none.</returns>
    public Setting? Of(Place place, IReadOnlyList<IPAddress> addresses, ushort port, bool isUdp, IReadOnlyList<IPEndPoint> natServers)
    {
        if (addresses.SelectMany(InstancesWith).FirstOrDefault(instance => instance.DropsPackets) is { } strict)
            return Closed(place, $"with no_accept or vrrp_strict, '{strict.Name}' drops the packets for this virtual server");
        var packets = addresses.Select(
            address => new FilteredPacket(address, address, isUdp ? FilteredPacket.Udp : FilteredPacket.Tcp, ClientPort, port));
        try
        {
            return Listed(place, [.. packets.GroupBy(packet => packet.IPv6).Select(family => OfFamily(place, [.. family], natServers))]);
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
            return Closed(place, "no client of this virtual server is sure to pass the firewall of every host");
        into.Note(place, "the firewall restricts the clients of this virtual server, and 'allow-from' lists those that it admits now",
            "make later changes in 'allow-from', because the service's traffic does not pass the same rules");
        return Imported.Several("allow-from", subnets.Select(subnet => subnet.ToString()));
    }

    private AllowedClients? OfFamily(Place place, List<FilteredPacket> packets, IReadOnlyList<IPEndPoint> natServers)
    {
        NoteUnread(place, packets[0].IPv6);
        var all = Prefixes.Of(packets[0].Destination, 0);
        var requests = firewalls.SelectMany(_ => packets, (firewall, packet) => new FirewallProbe(firewall.Ruleset, packet with
        {
            Input = InstancesWith(packet.Destination).FirstOrDefault(instance => instance.Node == firewall.Node)?.ReceivingInterface,
        }, "input")).ToList();
        if (AllowedClients.Of(all, requests.ConvertAll(probe => probe with { Hook = "prerouting", ChecksTracking = true }))
            is not { IsEverybody: true })
            into.Note(place, "a NOTRACK rule matches this virtual server, and a service does not answer without connection tracking",
                "remove that rule on every host before you apply the file");
        List<FirewallProbe> probes =
        [
            .. requests, .. requests.Select(probe => probe with { Packet = probe.Packet with { State = "established" } }),
            .. Restricting(place, all, requests.SelectMany(request => OtherHooks(request, natServers))),
        ];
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

    /// <summary>The hooks before and after input. By default, IPVS keeps its connections out of conntrack.</summary>
    private static IEnumerable<FirewallProbe> OtherHooks(FirewallProbe request, IReadOnlyList<IPEndPoint> natServers)
    {
        var sent = request.Packet with { Input = null };
        yield return new(request.Ruleset, sent, "prerouting") { MinPriority = TranslationPriority };
        var servers = natServers.Where(server => server.AddressFamily == sent.Destination.AddressFamily).ToList();
        if (servers.Count == 0)
            yield return new(request.Ruleset, sent, "output");
        foreach (var server in servers)
        {
            var port = server.Port == 0 ? sent.DestinationPort : server.Port;
            yield return new(request.Ruleset, sent with { Destination = server.Address, DestinationPort = port }, "output");
            var reply = new FilteredPacket(server.Address, sent.Source, sent.Protocol, port, ClientPort, Output: request.Packet.Input);
            yield return new(request.Ruleset, reply with { State = "invalid" }, "forward") { IsReply = true };
        }
    }

    /// <summary>
    /// The probes that block somebody. If no client is sure to pass one, it blocks only those that are sure to fail: the virtual server is
    /// in use, so its packets pass by something that only the host knows, such as an interface or the sysctl net.ipv4.vs.conntrack.
    /// </summary>
    private IEnumerable<FirewallProbe> Restricting(Place place, IPNetwork all, IEnumerable<FirewallProbe> probes)
    {
        foreach (var probe in probes)
        {
            var allowed = AllowedClients.Of(all, [probe]);
            if (allowed is { Subnets: [] })
            {
                into.Note(place, $"cannot tell whether the {probe.Hook.ToUpperInvariant()} chain blocks more clients than 'allow-from'",
                    $"if it does, {MoveRules}");
                var lenient = probe with { IsLenient = true };
                yield return probe.IsReply && AllowedClients.Of(all, [lenient]) is { Subnets: [] }
                    ? lenient with { Packet = probe.Packet with { State = "established" } }
                    : lenient;
            }
            else if (allowed is not { IsEverybody: true })
            {
                yield return probe;
            }
        }
    }

    // nft does not list iptables-legacy's rules, and iptables-save does not list firewalld's or those of an nftables.conf.
    private void NoteUnread(Place place, bool isIPv6)
    {
        string[] needed = [HostFirewall.Nft, isIPv6 ? HostFirewall.Ip6tables : HostFirewall.Iptables];
        foreach (var node in nodes)
        {
            var missing = Array.FindAll(needed, listing => !firewalls.Any(one => one.Node == node && (one.Listing ?? listing) == listing));
            if (missing.Length > 0)
                into.Note(place, $"the rules that '{string.Join("' and '", missing)}' would list on {node} were not read, and " +
                    "those in an INPUT chain will not restrict this virtual server",
                    $"import again with --firewall {node}=FILE for each of these commands; if one prints nothing, " +
                        $"try iptables-legacy-save, or confirm that there are no more rules with --firewall {node}=/dev/null");
        }
    }

    private IEnumerable<HostInstance> InstancesWith(IPAddress address) => routers[address].SelectMany(router => router.Hosts);

    private Setting Closed(Place place, string reason)
    {
        into.Note(place, $"{reason}, so the service admits no outside client", ListClients);
        return Nobody;
    }
}
