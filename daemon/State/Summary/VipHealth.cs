using OverlayNet.Contracts;
using static OverlayNet.Daemon.Registry.Assessment;

namespace OverlayNet.Daemon.Registry;

/// <summary>The health of a floating VIP, from its lease and what its members observe. Pure.</summary>
internal static class VipHealth
{
    private const int MasterDownAdverts = 4;

    public static Assessment Of(Snapshot snapshot, FloatingVip vip, LiveNodes live, long nowUnixMs)
    {
        var (members, before) = (FloatingVipRules.Members(snapshot, vip), snapshot.HealthOf(HealthEntry.Vip, vip.Id));
        if (before is not null && members.Any(node => live.ObservedBy(node) is { Starting: true }))
            return Unchanged(before);
        var lease = snapshot.VipHolders.GetValueOrDefault(vip.LeaseSet);
        var lessee = vip.Mode == FloatingVipMode.Fenced ? members.FirstOrDefault(node => node.Id == lease?.NodeId) : null;
        var holders = members.Where(node => live.ObservedBy(node) is not null
            ? live.HeldVips.Contains((node.Id, vip.Id))
            : live.Has(node) && node.Id == lessee?.Id).ToList();
        // Heartbeats from before and after a move may both claim a fenced floating VIP, which never has two holders.
        if (holders.Count > 1 && vip.Mode == FloatingVipMode.Vrrp)
            return Degraded($"held by several nodes (split brain): {List(holders.Select(node => node.Name))}", DoctorChecks.VipTwoOwners);
        if (holders is [var contested] && live.ContestedVips.Contains((contested.Id, vip.Id)))
            return Degraded($"held by {contested.Name}, but another machine also answers for its address", DoctorChecks.VipTwoOwners);
        if (holders.Count > 0)
            return WithoutService(snapshot, vip, holders[0].Name) ?? CutOff(snapshot, vip, holders[0], live)
                ?? WithoutEgress(snapshot, vip, holders[0], live)
                ?? OfHeld(vip, holders[0], members, VipOwnership.Of(vip, members, lease), live);
        if (members.Any(node => live.HeardVips.Contains((node.Id, vip.Id))))
            return WithoutService(snapshot, vip, "another VRRP router") ?? Ok("held by a VRRP router that does not report to the managers");
        if (vip.Mode == FloatingVipMode.Vrrp && members.Any(node => live.Has(node) && live.ObservedBy(node) is null))
            return Unknown("nodes or managers of an earlier release do not report the VRRP master");
        var last = vip.Mode == FloatingVipMode.Vrrp ? UnheardMaster(vip, members, live)
            : vip.StoreLoss != StoreLoss.Release ? lessee
            : null;
        if (last is { State: not NodeState.Down } && !live.Has(last))
            return Unknown($"{last.Name} sends no heartbeats, but may still hold it");
        return before is null or { State: HealthState.Unknown } && IsNew(vip, nowUnixMs)
            ? Unknown("its first holder is being elected")
            : Down($"no node holds it{(members.Any(node => IsEligible(vip, node, live)) ? "" : ", and none is eligible")}" +
                (vip.Egress is null ? "" : ", so the traffic of its egress rules is dropped"), DoctorChecks.VipUnheld);
    }

    /// <summary>A silent member of a plain floating VIP, if no other member is on the link to hear whether it advertises.</summary>
    private static Node? UnheardMaster(FloatingVip vip, IReadOnlyList<Node> members, LiveNodes live) =>
        members.Any(node => IsEligible(vip, node, live)
            || (live.Has(node) && node.VrrpSources?.Any(source => source.Interface == vip.InterfaceOn(node)) == true)) ? null
        : members.FirstOrDefault(node =>
            !live.Has(node) && node is { State: not NodeState.Down, Availability: not NodeAvailability.Drain });

    private static Assessment? WithoutService(Snapshot snapshot, FloatingVip vip, string holder)
    {
        if (vip.Ports.FirstOrDefault(port => !snapshot.Services.ContainsKey(port.ServiceId ?? vip.ServiceId ?? "")) is { } orphan)
            return Degraded($"held by {holder}, but the service of its port {orphan.Port} has been removed", DoctorChecks.VipService);
        var services = vip.Ports.Select(port => snapshot.Services.GetValueOrDefault(port.ServiceId ?? vip.ServiceId ?? ""))
            .OfType<Service>().DistinctBy(service => service.Id).ToList();
        var ports = vip.PortsByService();
        Assessment? Blame(string what, Predicate<Service> which) => services.FindAll(which) is [_, ..] found
            ? Degraded($"held by {holder}, but it forwards to a service that {what}: {List(found.Select(one => one.Name))}",
                DoctorChecks.VipService)
            : null;
        return Blame("is down", service => snapshot.HealthOf(HealthEntry.Service, service.Id)?.State == HealthState.Down)
            ?? Blame("lacks the forwarded port", service => ports[service.Id].Any(port => port.MissingIn(service) > 0))
            ?? Blame("has no service VIP", service => service.EndpointMode == EndpointMode.Dnsrr)
            ?? Blame("listens only in the other address family",
                service => snapshot.BackendsOf(service).ServedFamilies is [var only] && !vip.HasFamily(only));
    }

    private static Assessment? CutOff(Snapshot snapshot, FloatingVip vip, Node holder, LiveNodes live) =>
        (from service in vip.ServiceIds().Select(snapshot.Services.GetValueOrDefault).OfType<Service>()
         where snapshot.BackendsOf(service).Own.Eligible.Any(backend => live.CutOffFrom(backend.Node is not { } node ? backend.Id
             : NodeObservations.PathTo(node.Id, snapshot.Networks[service.NetworkId])).Contains(holder.Id))
         select service.Name).ToList() is [_, ..] services
            ? Degraded($"held by {holder.Name}, which cannot reach backends of {List(services)}", DoctorChecks.ServicePath)
            : null;

    private static Assessment? WithoutEgress(Snapshot snapshot, FloatingVip vip, Node holder, LiveNodes live) =>
        (from network in (vip.Egress ?? []).Select(rule => rule.NetworkId).Distinct().Select(snapshot.Networks.GetValueOrDefault)
         where network is not null && (!holder.Features.Contains(EgressRule.Feature) || !LocalNetworks.Builds(snapshot, holder.Id, network)
             || (live.HasBrokenPaths && snapshot.EndpointsOf(network).Any(endpoint => endpoint.Kind == EndpointKind.Node
                 && live.CutOffFrom(NodeObservations.PathTo(endpoint.NodeId, network)).Contains(holder.Id))))
         select network.Name).ToList() is [_, ..] networks
            ? Degraded($"held by {holder.Name}, which cannot carry the egress of {List(networks)}", DoctorChecks.EgressHolder)
            : null;

    private static Assessment OfHeld(FloatingVip vip, Node holder, IReadOnlyList<Node> members, VipOwnership ownership, LiveNodes live)
    {
        if (ownership.TakeoverFailures is [var failure, ..])
            return Degraded(failure.ToString(), DoctorChecks.VipTakeover);
        if (ownership.Unconverted is [var unconverted, ..])
            return Degraded(unconverted.ToString(), DoctorChecks.VipUnconverted);
        var standbys = members.Where(node => node.Id != holder.Id && node.Availability != NodeAvailability.Drain).ToList();
        if (standbys.FindAll(node => IsEligible(vip, node, live) && live.UnansweredVips.Contains((node.Id, vip.Id))) is [_, ..] probing)
            return Degraded($"held by {holder.Name}, but it does not answer {List(probing.Select(node => node.Name))}",
                DoctorChecks.VipUnreachable);
        if (live.UnansweredVips.Contains((holder.Id, vip.Id)))
            return Degraded($"held by {holder.Name}, but its gateway answers only that node's own address", DoctorChecks.VipGateway);
        if (standbys.FindAll(node => IsEligible(vip, node, live)) is [_, ..] listening
            && listening.TrueForAll(node => live.SilentVips.Contains((node.Id, vip.Id))))
            return Degraded($"held by {holder.Name}, but its other nodes no longer hear it on its network", DoctorChecks.VipSilent);
        return standbys.Count == 0 || standbys.Exists(node => IsEligible(vip, node, live)) ? Ok($"held by {holder.Name}")
            : Degraded($"held by {holder.Name}, but {List(standbys.Select(node => node.Name))} cannot take over",
                DoctorChecks.VipNoStandby);
    }

    private static bool IsEligible(FloatingVip vip, Node node, LiveNodes live) =>
        live.Has(node) && VipMemberReport.Of(node, vip) is not { Ineligible: true };

    private static bool IsNew(FloatingVip vip, long nowUnixMs) =>
        Math.Abs(nowUnixMs - vip.CreatedAtUnixMs) < FloatingVipRules.LongestTtl.TotalMilliseconds + (MasterDownAdverts * vip.AdvertMs);
}
