using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Probing;

namespace OverlayNet.Tools.Diagnosis.Trace;

/// <summary>What a network's policy says about a traced connection. Pure.</summary>
internal static class PolicyHops
{
    public const string Hop = "policy";

    /// <returns>A hop for each different verdict among the destination's backends, denials last.</returns>
    public static IEnumerable<TraceHop> For(RegistrySnapshot snapshot, Network network, Endpoint from, TraceDestination destination,
        ProbePacket probe)
    {
        if (network.Policy?.Strictest() is null or PolicyMode.Open)
            return [];
        var parties = PolicyParties.Of(snapshot, network);
        var protocol = probe.Protocol switch
        {
            ProbeProtocol.Tcp => PolicyPorts.Tcp,
            ProbeProtocol.Udp => PolicyPorts.Udp,
            _ => PolicyPorts.Icmp,
        };
        var client = new PolicyParty(parties.GroupsOf(from));
        var answers = destination is { Service: { } service, Backends: [_, ..] }
            ? destination.Backends.Select(backend => parties.Check(client, backend, service, protocol, probe.Port))
            : parties.At(probe.Destination, protocol, probe.Port) is { } server ? [parties.Check(client, server, protocol, probe.Port)]
            : [];
        return answers.Select(HopOf).Distinct().OrderBy(hop => !hop.Ok);
    }

    private static TraceHop HopOf(CheckedFlow answer)
    {
        var (network, flow, verdict) = answer;
        var needed = PolicyRule.For(flow, namesAddresses: true);
        return verdict.Rule is { } rule ? TraceWalk.Fine(Hop, network, $"allowed by the rule '{rule}'")
            : verdict.Allowed ? TraceWalk.Fine(Hop, network, $"no rule allows '{needed}', but the policy is not enforced for it")
            : TraceWalk.Fault(Hop, network, $"denied: no rule allows '{needed}'",
                $"{flow.From[0]} is in the groups {string.Join(", ", flow.From)}",
                $"if it should be allowed, run: overlaynet policy allow --network {network} {needed}");
    }
}
