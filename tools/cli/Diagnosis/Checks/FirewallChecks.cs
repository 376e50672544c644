using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Rules that stop what the overlay lives on: VXLAN, VRRP, the API, DNS, what containers send outside. Names the very rule.
/// Pure.</summary>
internal static class FirewallChecks
{
    private const string Egress = "overlaynet-egress", InsideLink = "up0";
    private const int AnyPort = 49152;

    public static IEnumerable<Diagnosed> Run(CheckupInput input) =>
    [
        .. input is { HostRules: { } rules, Node.Self: { } self }
            ? self.Witness
                ? Api(rules, self, input.Node.Snapshot.Nodes, input.Host.Having(self.Address)?.Name)
                : Host(input, rules, self).Concat(PublishedFilter.Judge(input.Node.Snapshot, input.Host, rules, self))
            : [],
        .. input.Networks.Where(network => network is { Rules: not null, Reading: not null }).SelectMany(Network),
    ];

    private static IEnumerable<Diagnosed> Host(CheckupInput input, Ruleset rules, Node self)
    {
        var by = input.Host.Having(self.Address)?.Name;
        foreach (var encrypted in input.Networks.Select(network => network.Network.Encrypted).Distinct())
        {
            var (check, what, port) = encrypted && self.Tunnel is { } tunnel
                ? ("firewall.tunnel", "WireGuard", tunnel.Active.Port)
                : ("firewall.vxlan", "VXLAN", Port(input));
            var peers = input.Node.Snapshot.Nodes.Where(node => node.Id != self.Id && !node.Witness)
                .OrderBy(node => node.Name, StringComparer.Ordinal).ToList();
            var incoming = peers.Select(
                peer => (Way: "from", peer.Name, Refusal: VxlanFilter.StopsFrom(rules, peer.Address, self.Address, port, by, encrypted)));
            var outgoing = peers.Select(
                peer => (Way: "to", peer.Name, Refusal: VxlanFilter.StopsTo(rules, self.Address, peer.Address, port, by, encrypted)));
            // One rule is one fault, however many nodes it is about.
            foreach (var stopped in incoming.Concat(outgoing).Where(packet => packet.Refusal is not null)
                .GroupBy(packet => (packet.Way, Rule: packet.Refusal!.ToString())))
            {
                yield return Diagnosed.Error(check,
                    $"UDP {Text.Number(port)} {stopped.Key.Way} {string.Join(", ", stopped.Select(packet => packet.Name))}",
                    $"this host's firewall blocks {what}", stopped.Key.Rule, stopped.First().Refusal!.Remedy(
                        $"udp dport {Text.Number(port)}"));
            }
        }
        foreach (var finding in Api(rules, self, input.Node.Snapshot.Nodes, by))
            yield return finding;
        foreach (var vip in input.Node.Snapshot.Vips)
        {
            foreach (var v6 in vip.Addresses.Select(address => address.Contains(':')).Distinct())
            {
                var group = IPAddress.Parse(v6 ? "ff02::12" : "224.0.0.18");
                var from = IPAddress.Parse(v6 ? "fe80::1" : "192.0.2.255");
                var mine = v6 ? IPAddress.Parse("fe80::2") : self.Address.AddressFamily == AddressFamily.InterNetwork ? self.Address : from;
                var stop = RulesetWalk.Stops(rules, new FilteredPacket(from, group, FilteredPacket.Vrrp, Input: vip.InterfaceOn(self)),
                    RulesetWalk.Incoming)
                    ?? RulesetWalk.Stops(rules, new FilteredPacket(mine, group, FilteredPacket.Vrrp, Output: vip.InterfaceOn(self)),
                        RulesetWalk.Outgoing);
                if (stop is not null)
                    yield return Diagnosed.Error("firewall.vrrp", vip.Name,
                        "this host's firewall blocks VRRP (IP protocol 112), so nodes miss each other's advertisements", stop.ToString(),
                        stop.Remedy("meta l4proto 112"));
            }
        }
        foreach (var network in input.Networks.Where(network => !network.Network.Internal))
        {
            // The link that a network's packets come out of on the host's side.
            if (input.Host.Links.FirstOrDefault(
                link => link.Alias?.EndsWith($":{self.Id}:{network.Network.Name}", StringComparison.Ordinal) == true) is not { } transit)
                continue;
            foreach (var (from, to) in new[] { ("169.254.64.1", "203.0.113.1"), ("fd6f:7665:726c:6179::1", "2001:db8:ffff::1") })
            {
                var destination = IPAddress.Parse(to);
                if ((destination.AddressFamily == AddressFamily.InterNetwork ? network.Network.Subnet4 : network.Network.Subnet6) is null
                    || input.Host.RouteTo(destination) is not { } route)
                    continue;
                var uplink = input.Host.NameOf(route.Interface);
                var container = IPAddress.Parse(from);
                if (RulesetWalk.Stops(rules, new FilteredPacket(container, destination, FilteredPacket.Tcp, AnyPort, 443, transit.Name,
                    uplink), RulesetWalk.Forwarded) is { } refusal)
                    yield return Diagnosed.Error("firewall.forward", network.Network.Name,
                        "this host's firewall blocks egress traffic from containers", refusal.ToString(),
                        refusal.ForwardRemedy($"iifname \"{transit.Name}\""));
                // Address translation has given the answer back its container's way before it is forwarded.
                else if (RulesetWalk.Stops(rules, new FilteredPacket(destination, container, FilteredPacket.Tcp, 443, AnyPort, uplink,
                    transit.Name)
                { State = "established" }, "forward") is { } answer)
                    yield return Diagnosed.Error("firewall.forward", network.Network.Name,
                        "this host's firewall blocks replies to egress traffic from containers", answer.ToString(),
                        answer.ForwardRemedy($"oifname \"{transit.Name}\""));
            }
        }
    }

    /// <summary>Requests to managers: of others to this one, and of this node to others.</summary>
    /// <param name="by">The underlay's interface.</param>
    public static IEnumerable<Diagnosed> Api(Ruleset rules, Node self, IReadOnlyList<Node> nodes, string? by)
    {
        var others = nodes.Where(node => node.Id != self.Id && node.Address.AddressFamily == self.Address.AddressFamily)
            .OrderBy(node => node.Name, StringComparer.Ordinal).ToList();
        var asked = others.Where(_ => self.Role == NodeRole.Manager)
            .Select(node => (Way: "from", node.Name, Port: self.ApiPort,
                Refusal: RulesetWalk.Stops(rules,
                    new FilteredPacket(node.Address, self.Address, FilteredPacket.Tcp, AnyPort, self.ApiPort, Input: by),
                    RulesetWalk.Incoming)));
        var asks = others.Where(node => node.Role == NodeRole.Manager)
            .Select(node => (Way: "to", node.Name, Port: node.ApiPort,
                Refusal: RulesetWalk.Stops(rules,
                    new FilteredPacket(self.Address, node.Address, FilteredPacket.Tcp, AnyPort, node.ApiPort, Output: by),
                    RulesetWalk.Outgoing)));
        return asked.Concat(asks).Where(packet => packet.Refusal is not null)
            .GroupBy(packet => (packet.Way, packet.Port, Rule: packet.Refusal!.ToString())).Select(stopped => Diagnosed.Error(
                "firewall.api",
                $"TCP {Text.Number(stopped.Key.Port)} {stopped.Key.Way} {string.Join(", ", stopped.Select(packet => packet.Name))}",
                stopped.Key.Way == "from"
                    ? "this host's firewall blocks API requests from other nodes to this manager"
                    : "this host's firewall blocks this node's API requests to the managers",
                stopped.Key.Rule, stopped.First().Refusal!.Remedy($"tcp dport {Text.Number(stopped.Key.Port)}")));
    }

    private static IEnumerable<Diagnosed> Network(NetworkView network)
    {
        var rules = network.Rules!;
        foreach (var gateway in new[] { network.Network.Gateway4, network.Network.Gateway6 }.OfType<IPAddress>())
        {
            var client = (gateway.AddressFamily == AddressFamily.InterNetwork ? network.Own?.Address4 : network.Own?.Address6) ?? gateway;
            foreach (var (protocol, word) in new[] { (FilteredPacket.Udp, "udp"), (FilteredPacket.Tcp, "tcp") })
            {
                if (RulesetWalk.Stops(rules, new FilteredPacket(client, gateway, protocol, AnyPort, 53, ObjectNames.Bridge),
                    RulesetWalk.Incoming) is { } refusal)
                    yield return Diagnosed.Error("firewall.dns", $"{word.ToUpperInvariant()} 53 in network {network.Network.Name}",
                        $"a firewall rule in namespace {network.Netns} blocks DNS queries from containers", refusal.ToString(),
                        $"ip netns exec {network.Netns} {refusal.Remedy($"{word} dport 53")}");
            }
        }
        if (!network.Network.Internal && network.Reading!.Link(InsideLink) is not null
            && !rules.Has("inet", Egress, "postrouting", "masquerade"))
            yield return Diagnosed.Error("nat.missing", network.Network.Name,
                $"namespace {network.Netns} has no masquerade (NAT) rule, so egress traffic from containers gets no replies",
                $"no 'masquerade' in chain postrouting of table inet {Egress}",
                "check that the daemon is running ('overlaynet status'); it re-creates the table within seconds");
    }

    private static int Port(CheckupInput input) => input.Networks.Select(network => network.Reading?.Link(ObjectNames.Tunnel)?.Vxlan?.Port)
        .FirstOrDefault(port => port is not null) ?? 4789;
}
