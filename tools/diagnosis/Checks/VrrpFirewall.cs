using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Rules of this host that block VRRP. Only the master advertises, so the rules are simulated for both directions, and real
/// advertisements are watched to confirm or dismiss the result.
/// </summary>
internal static class VrrpFirewall
{
    private static readonly DoctorCheck Check = DoctorChecks.FirewallVrrp;
    private const string Message = "this host's firewall blocks VRRP (IP protocol 112), so nodes miss each other's advertisements";
    private const int MaxWatchMs = 2000, MarginMs = 200, MaxParallel = 16;

    public static IEnumerable<Diagnosed> Run(CheckupInput input, Ruleset rules, Node self)
    {
        var suspects =
            from vip in input.Node.Snapshot.Vips
            where vip.PriorityOf(self) > 0
            from family in new[] { AddressFamily.InterNetwork, AddressFamily.InterNetworkV6 }.Where(vip.HasFamily)
            from own in Sources(vip, self, family).Take(1)
            from peer in input.OtherNodes.Where(node => vip.PriorityOf(node) > 0).SelectMany(node => Sources(vip, node, family))
                .Concat(vip.Partners.Where(partner => partner.AddressFamily == family))
            let multicast = vip.Unicast ? null : IPAddress.Parse(family == AddressFamily.InterNetwork ? "224.0.0.18" : "ff02::12")
            let inbound = RulesetWalk.Predict(rules,
                new FilteredPacket(peer, multicast ?? own, FilteredPacket.Vrrp, Input: vip.InterfaceOn(self)), RulesetWalk.Incoming)
            let rule = inbound ?? RulesetWalk.Predict(rules,
                new FilteredPacket(own, multicast ?? peer, FilteredPacket.Vrrp, Output: vip.InterfaceOn(self)), RulesetWalk.Outgoing)
            where rule is not null
            select (Vip: vip, Probe: new ProbePacket(ProbeProtocol.Vrrp, own, peer, vip.Vrid), IsInbound: inbound is not null, Rule: rule);
        return SideBySide.Run([.. suspects.DistinctBy(one => one.Vip.Id)], one =>
        {
            using var observer = new ProbeObserver(input.Node, new ProbeWatch(one.Probe, [ProbePlace.Host], IsSender: false));
            Thread.Sleep(Math.Min(one.Vip.AdvertMs + MarginMs, MaxWatchMs));
            var legs = observer.Finish().Legs;
            return legs.Select(leg => leg.Stop).FirstOrDefault(stop => stop is { IsRule: true }) is { } seen
                ? Check.Diagnose(one.Vip.Name, Message, $"an advertisement was {seen.Text}", seen.Remedy)
                : legs.Any(leg => leg.IsReply == one.IsInbound && Sender().Equals(leg.LastSource)) ? null
                    : Check.Diagnose(one.Vip.Name, Message, one.Rule.Prediction, one.Rule.Remedy("meta l4proto 112")).AsWarning();

            IPAddress Sender() => one.IsInbound ? one.Probe.Destination : one.Probe.Source!;
        }, MaxParallel).OfType<Diagnosed>();
    }

    private static IEnumerable<IPAddress> Sources(FloatingVip vip, Node node, AddressFamily family) => (node.VrrpSources ?? [])
        .Where(source => source.Interface == vip.InterfaceOn(node) && source.Address.AddressFamily == family)
        .Select(source => new IPAddress(source.Address.GetAddressBytes()))
        .DefaultIfEmpty(family == AddressFamily.InterNetwork ? node.HostAddress : IPAddress.Parse("fe80::1"))
        .Where(address => address.AddressFamily == family).Take(1);
}
