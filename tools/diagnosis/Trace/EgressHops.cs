using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Trace;

/// <summary>Where an egress rule sends a traced connection. Pure.</summary>
internal static class EgressHops
{
    private const string Hop = "egress";

    /// <returns>The node's name; null: nobody holds it.</returns>
    public static string? HolderOf(RegistrySnapshot snapshot, FloatingVip vip) =>
        snapshot.VipHolders.FirstOrDefault(lease => lease.Set == vip.LeaseSet)?.NodeId is { } id
            ? snapshot.Nodes.FirstOrDefault(node => node.Id == id)?.Name
            : null;

    /// <returns>Null: no rule selects it.</returns>
    public static TraceHop? For(RegistrySnapshot snapshot, Network network, Endpoint from, IPAddress to)
    {
        var rules = EgressRule.Of(snapshot.Vips, network.Id)
            .Where(one => one.Rule.Destinations().Any(range => range.Contains(to))).ToList();
        if (rules is [])
            return null;
        var parties = PolicyParties.Of(snapshot, network);
        if (parties.Outside.Cluster.Any(own => own.Contains(to))
            || rules.Find(one => one.Rule.Selects(parties.GroupsOf(from))) is not ({ } vip, var rule))
            return null;
        var evidence = $"the egress rule '{rule.Spec(network.Name)}' selects it";
        if (EgressRule.SourceOf(vip, to.AddressFamily) is not { } source)
            return TraceWalk.Fault(Hop, vip.Name, $"refused: floating VIP {vip.Name} has no address in the family of {to}", evidence,
                $"add one with 'overlaynet floating-vip update --address-add ADDRESS {vip.Name}'");
        return HolderOf(snapshot, vip) is { } holder
            ? TraceWalk.Fine(Hop, vip.Name, $"{to} sees the source {source}: it leaves through {holder}, which holds {vip.Name}")
            : TraceWalk.Fault(Hop, vip.Name, $"dropped: no node holds floating VIP {vip.Name}", evidence,
                $"run 'overlaynet floating-vip explain {vip.Name}' on its nodes");
    }
}
