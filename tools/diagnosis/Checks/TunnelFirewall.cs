using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Rules of this host that block VXLAN or WireGuard.</summary>
internal static class TunnelFirewall
{
    public static Diagnosed Blocked(bool encrypted, int port, bool isInbound, IEnumerable<Node> peers, string evidence, string remedy) =>
        (encrypted ? DoctorChecks.FirewallTunnel : DoctorChecks.FirewallVxlan).Diagnose(
            $"UDP {Text.Number(port)} {(isInbound ? "from" : "to")} {string.Join(", ", peers.Select(peer => peer.Name))}",
            $"this host's firewall blocks {(encrypted ? "WireGuard" : "VXLAN")}", evidence, remedy)
            .Concerning(peers.Select(peer => Subjects.Node(peer.Name)));

    /// <summary>For nodes that share no network with this one yet, so that no probe can go to them.</summary>
    public static IEnumerable<Diagnosed> Predict(CheckupInput input, Ruleset rules, Node self)
    {
        var (link, probed) = (input.Host.Having(self.HostAddress)?.Name, OverlayPath.All(input).Select(path => path.Tunnel).ToHashSet());
        return
            from view in input.Networks.DistinctBy(view => view.Network.Encrypted)
            let encrypted = view.Network.Encrypted
            from peer in input.OtherNodes
            where !peer.Witness && !probed.Contains((peer.Id, encrypted))
            from isInbound in new[] { true, false }
            let port = view.PortOf(isInbound ? self : peer)
            let rule = isInbound
                ? VxlanFilter.StopsFrom(rules, peer.Address, self.HostAddress, port, link, encrypted)
                : VxlanFilter.StopsTo(rules, self.HostAddress, peer.Address, port, link, encrypted)
            where rule is not null
            group peer by (encrypted, port, isInbound, Rule: rule) into same
            select Blocked(same.Key.encrypted, same.Key.port, same.Key.isInbound, same, same.Key.Rule.Prediction,
                same.Key.Rule.Remedy($"udp dport {Text.Number(same.Key.port)}")).WarningIf(true);
    }
}
