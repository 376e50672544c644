using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// The firewall, as far as no other check's probes show it: the API, VRRP, and a labelled prediction for traffic that cannot be tested.
/// </summary>
internal static class FirewallChecks
{
    private const string Egress = "overlaynet-egress";

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        if (input.Node.Self is not { } self)
            return [];
        if (self.Witness || input.HostRules is not { } rules)
            return ApiChecks.Run(input, self).Concat(EtcdChecks.Run(input, self));
        Func<IEnumerable<Diagnosed>>[] parts =
        [
            () => ApiChecks.Run(input, self), () => VrrpFirewall.Run(input, rules, self), () => TunnelFirewall.Predict(input, rules, self),
            () => EtcdChecks.Run(input, self), () => DockerUserChecks.Run(input),
        ];
        return SideBySide.Run(parts, part => part().ToList()).SelectMany(found => found);
    }

    public static IEnumerable<Diagnosed> Masquerade(CheckupInput input) =>
        from network in input.Networks
        where !network.Network.Internal && network.Reading?.Link(ObjectNames.Uplink) is not null
            && network.Rules is { HasNftListing: true } rules && !rules.Has("inet", Egress, "postrouting", "masquerade")
        select DoctorChecks.NatMissing.Diagnose(network.Network.Name,
            $"namespace {network.Netns} has no masquerade (NAT) rule, so egress traffic from containers gets no replies",
            $"no 'masquerade' in chain postrouting of table inet {Egress}",
            "check that the daemon is running ('overlaynet status'); it re-creates the table within seconds");
}
