using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Pings the gateway from each floating VIP that this node has. Clients on other networks depend on the router's neighbour entry, which
/// a probe from another node does not use.
/// </summary>
internal static class VipGatewayChecks
{
    private static readonly DoctorCheck Check = DoctorChecks.VipGateway;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var floating = input.Node.Snapshot.Vips.SelectMany(VipProbes.Of).Select(probe => probe.Destination).ToHashSet();
        var tests =
            from vip in input.Node.Snapshot.Vips
            where !vip.NoAccept && input.Node.Self is not null
            let link = input.Host.Link(vip.InterfaceOn(input.Node.Self!))?.Index
            from address in VipProbes.Of(vip).Select(probe => probe.Destination).Distinct()
            where input.Host.Having(address) is not null
            from own in input.Host.Addresses
            let subnet = Kernel.NetworkPrefix.Containing(own.Address, own.PrefixLength)
            where own.Interface == link && subnet.Contains(address) && !floating.Contains(own.Address)
            from gateway in input.Host.Routes.Select(route => route.Gateway).OfType<IPAddress>().Where(one => subnet.Contains(one)).Take(1)
            select (Vip: vip, Own: own.Address, Probe: new ProbePacket(ProbeProtocol.Icmp, address, gateway));
        return SideBySide.Run([.. tests.DistinctBy(test => test.Probe)], test => Test(input, test.Vip, test.Own, test.Probe),
            ServiceChecks.AtOnce).OfType<Diagnosed>();
    }

    private static Diagnosed? Test(CheckupInput input, FloatingVip vip, IPAddress own, ProbePacket probe)
    {
        if (ProbeSender.Send(input.Node.Host, probe with { Source = own }) != SendOutcome.Answered
            || ProbeSender.Send(input.Node.Host, probe) == SendOutcome.Answered)
            return null;
        // What this host's firewall does to a ping says nothing about the router. A reply to a wrong MAC address reaches no hook.
        return input.Probes.Follow(Check.Id, probe, ProbePath.BetweenHosts(input.Node.NodeId, null))
            is ({ HasLeftHost: true } or { Leg: { IsReply: true, LastSeen: null } }) and var verdict
            ? Check.Diagnose(vip.Name, $"gateway {probe.Destination} answers {own}, but not the floating VIP {probe.Source}, " +
                "so clients behind it may not reach this node", verdict.Evidence,
                $"check that the router's neighbour entry for {probe.Source} has the MAC address " +
                $"{input.Host.Having(probe.Source!)!.Mac}, and that the network accepts this source address")
            : null;
    }
}
