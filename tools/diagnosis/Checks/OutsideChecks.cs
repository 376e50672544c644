using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Tests egress from each network, to the host's gateways and name servers. Only what the host itself reaches can be missing in a network.
/// </summary>
internal static class OutsideChecks
{
    private static readonly DoctorCheck Lost = DoctorChecks.OutsideLost, Firewall = DoctorChecks.FirewallForward;
    private const int Https = 443;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var networks = WithEgress(input).ToList();
        if (networks.Count == 0)
            return [];
        var targets = Targets(input).ToList();
        var reached = targets.Zip(ProbeSender.SendAll(input.Node.Host, targets))
            .Where(pair => pair.Second == SendOutcome.Answered).ToLookup(pair => pair.First.Destination.AddressFamily, pair => pair.First);
        var sources = networks.SelectMany(network => new[] { network.Own!.Address4, network.Own.Address6 }.OfType<IPAddress>(),
            (network, source) => (Network: network, Source: source));
        return SideBySide.Run([.. sources], one =>
                Test(input, one.Network, [.. reached[one.Source.AddressFamily].Select(probe => probe with { Source = one.Source })])
                ?? Predict(input, one.Network, one.Source.AddressFamily))
            .OfType<Diagnosed>().OrderBy(found => found.Finding.Severity != Severity.Error);
    }

    private static Diagnosed? Test(CheckupInput input, NetworkView view, List<ProbePacket> probes)
    {
        using var netns = NamedNamespaces.OpenPinned(view.Netns);
        if (probes.Count == 0 || ProbeSender.SendAll(netns, probes).Contains(SendOutcome.Answered) || !input.Remains(view))
            return null;
        var (name, version) = (view.Network.Name, probes[0].Destination.AddressFamily == AddressFamily.InterNetwork ? "IPv4" : "IPv6");
        var verdict = input.Probes.Follow(Lost.Id, probes[0], ProbePath.InNetwork(view.Own!));
        var tested = string.Join(", ", probes.Select(
            probe => $"{(probe.Protocol == ProbeProtocol.Icmp ? "gateway" : "name server")} {probe.Destination}"));
        if (verdict.IsAnswered)
            return null;
        if (verdict.Cause is { IsAllowlist: true })
            return DoctorChecks.OutsideUntested.Diagnose(name,
                $"egress was not tested: the firewall allows only some destinations, and not {tested}", verdict.Evidence,
                "if that is intended, test an allowed destination with 'overlaynet trace CONTAINER ADDRESS:PORT'");
        return verdict.IsHostRuleOf(input.Node.Name)
            ? Firewall.Diagnose(verdict, name, Blocks(verdict.Leg!.IsReply), verdict.Cause!.Remedy)
            : Lost.Diagnose(verdict, name, $"containers of network {name} cannot reach {tested} over {version}, although this host can",
                verdict.Cause?.Remedy ?? "look just after the point where the packet was last seen")
                // A firewall beyond the host may treat containers differently on purpose, if it can tell them from the host.
                .WarningIf(verdict.IsSkipped || (verdict is { HasLeftHost: true, Leg.LastSource: { } source }
                    && !ObjectNames.IsTransit(source)
                        && !source.Equals(NamespaceSocket.SourceFor(input.Node.Host, probes[0].Destination))));
    }

    /// <summary>No configured address stands for TCP to the internet, so the rules are simulated for that.</summary>
    private static Diagnosed? Predict(CheckupInput input, NetworkView view, AddressFamily family)
    {
        var (outside, transit) = (FilteredPacket.Outside(family == AddressFamily.InterNetworkV6),
            ObjectNames.TransitLink(input.Node.NodeId, view.Network));
        if (input.HostRules is not { } rules || input.Host.RouteTo(outside) is not { } route || view.TransitFor(outside) is not { } inside)
            return null;
        var request = new FilteredPacket(inside, outside, FilteredPacket.Tcp, FilteredPacket.AnyPort, Https, transit,
            input.Host.NameOf(route.Interface));
        if (RulesetWalk.Predict(rules, request, RulesetWalk.Forwarded) is { } rule)
            return Allowlist.AdmitsOtherDestinations(rules, request, RulesetWalk.Forwarded) ? null : Predicted(rule, isReply: false);
        var reply = new FilteredPacket(outside, inside, FilteredPacket.Tcp, Https, FilteredPacket.AnyPort, request.Output, transit);
        return RulesetWalk.Predict(rules, reply with { State = "established" }, "forward") is { } back ? Predicted(back, isReply: true)
            : null;

        Diagnosed Predicted(Refusal stop, bool isReply) => Firewall.Diagnose(view.Network.Name, Blocks(isReply), stop.Prediction,
            stop.ForwardRemedy($"{(isReply ? "oifname" : "iifname")} \"{transit}\"")).AsWarning();
    }

    private static string Blocks(bool isReply) =>
        $"this host's firewall blocks {(isReply ? "replies to " : "")}egress traffic from containers";

    public static IEnumerable<NetworkView> WithEgress(CheckupInput input) =>
        input.Networks.Where(network => network is { Reading: not null, Own: not null, Network.Internal: false });

    /// <summary>The host's gateways, then its name servers.</summary>
    public static IEnumerable<ProbePacket> Targets(CheckupInput input) => input.Host.Routes
        .Where(route => route is { Table: Route.MainTable, Destination.PrefixLength: 0, Gateway.IsIPv6LinkLocal: false })
        .Select(route => new ProbePacket(ProbeProtocol.Icmp, null, route.Gateway!))
        .Concat(input.UpstreamServers.Select(server => new ProbePacket(ProbeProtocol.Udp, null, server.Address, server.Port)))
        .Where(probe => !IPAddress.IsLoopback(probe.Destination) && !probe.Destination.IsIPv6LinkLocal
            && input.Host.Having(probe.Destination) is null).Distinct();
}
