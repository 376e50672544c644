using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Finds MTU black holes on egress, where connections open and then hang at their first large packet.</summary>
internal static class EgressMtuChecks
{
    private static readonly DoctorCheck Check = DoctorChecks.OutsideMtu;

    /// <summary>From each network to the host's gateways and name servers.</summary>
    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var targets = OutsideChecks.Targets(input).ToList();
        // Both address families together, because often only one has a name server, whose TCP port shows a lowered MSS.
        var tests =
            from view in OutsideChecks.WithEgress(input)
            let own = targets.Select(target => target with { Source = view.SourceFor(target.Destination) })
                .Where(target => target.Source is not null).ToList()
            where own.Count > 0
            select (View: view, Targets: own);
        return SideBySide.Run([.. tests], test =>
        {
            using var netns = NamedNamespaces.OpenPinned(test.View.Netns);
            // The namespace's link to the host takes larger packets than its containers send.
            var mtu = test.View.Reading!.Link(ObjectNames.Tunnel)?.Mtu ?? 0;
            var found = Test(input.Probes, test.View.Own!, test.View.Network, netns, test.Targets, mtu);
            return found is not null && input.Remains(test.View) ? found : null;
        }, ServiceChecks.AtOnce).OfType<Diagnosed>();
    }

    /// <param name="from">The endpoint whose namespace is <paramref name="netns"/>.</param>
    /// <param name="targets">Nearest first, each with its source, and with a TCP port if one is known.</param>
    public static Diagnosed? Test(Investigator probes, Endpoint from, Network network, NetworkNamespace netns,
        IReadOnlyList<ProbePacket> targets, int maxMtu = int.MaxValue)
    {
        var paths = targets.Select(target => new PathMtuProbe(netns, target.Source!, target.Destination)).ToList();
        var holes = SideBySide.Run(paths, path => path.FindBlackHole(maxMtu));
        if (targets.Zip(holes).FirstOrDefault(pair => pair.Second is not null) is not ({ } first, { } hole)
            || paths.Zip(targets).Any(pair => pair.Second.Port > 0 && pair.First.IsClamped(pair.Second.Port, hole)))
            return null;
        var verdict = probes.Follow(Check.Id, new ProbePacket(ProbeProtocol.Icmp, first.Source, first.Destination),
            ProbePath.InNetwork(from), (inside, probe) => ProbeSender.Send(inside, probe, echoBytes: hole.Mtu));
        return verdict.IsAnswered ? null : Found(network.Name, first.Destination, hole, verdict);
    }

    private static Diagnosed Found(string network, IPAddress target, MtuBlackHole hole, ProbeVerdict verdict) => Check.Diagnose(network,
        $"MTU black hole on egress: packets of {Text.Number(hole.Mtu)} bytes to or from {target} are lost, so large transfers hang",
        $"pings of up to {Text.Number(hole.MaxSize)} bytes are answered; larger ones get neither a reply nor an ICMP error" +
            (verdict.Leg is null ? "" : $"; {verdict.Summary}"),
        verdict.Cause is { IsRule: true } rule ? rule.Remedy
            : $"raise the MTU of the path to {target} or let its ICMP errors through, or re-create the network with " +
                $"--mtu {Text.Number(hole.MaxSize)}");
}
