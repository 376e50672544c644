using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Pings each floating VIP and connects to its ports, from a node that does not hold it.</summary>
internal static class VipReachability
{
    private static readonly DoctorCheck Check = DoctorChecks.VipUnreachable;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var pairs = input.Node.Snapshot.Vips.Select(vip => (Vip: vip, Holder: HolderOf(input.Node.Snapshot, vip)))
            .Where(pair => pair.Holder is not null)
            .Select(pair => (pair.Vip, pair.Holder, Sender: SenderFor(input, pair.Vip, pair.Holder!)));
        var targets = pairs.Where(pair => pair.Sender is not null)
            .SelectMany(pair => Targets(input.Node.Snapshot, pair.Vip, pair.Holder!, pair.Sender!));
        var batches = targets.Take(ServiceChecks.MaxProbes).GroupBy(target => target.Sender.Id).Select(batch => batch.ToList()).ToList();
        var sent = batches.Zip(SideBySide.Run(batches, batch => Send(input, batch))).ToList();
        var failed = sent.SelectMany(batch => batch.First.Zip(batch.Second ?? [])).GroupBy(result => result.First.Probe.Destination)
            // An address with ports is judged by them: it need not answer ping.
            .SelectMany(address => address.Where(result => result.First.Service is not null).DefaultIfEmpty(address.First()))
            .Where(result => result.Second != SendOutcome.Answered).Select(result => result.First).GroupBy(target => target.Vip.Id);
        return SideBySide.Run([.. failed], same => Explain(input, [.. same]), ServiceChecks.AtOnce).OfType<Diagnosed>().Concat(
            from target in sent.Where(batch => batch.Second is null).SelectMany(batch => batch.First).DistinctBy(target => target.Vip.Id)
            // A daemon that is down has a finding of its own.
            where input.Node.Condition == DaemonCondition.Running && input.Probes.Remote.IsReachable(target.Sender)
            select DoctorChecks.VipUntested.Diagnose(target.Vip.Name,
                $"the floating VIP was not tested: {target.Sender.Name} could not send the probes", null,
                $"run 'overlaynet doctor' on {target.Sender.Name}; if it runs an earlier release, upgrade it first"));
    }

    /// <summary>This node, or another one if this is the holder. Nodes on the floating VIP's own network come first.</summary>
    private static Node? SenderFor(CheckupInput input, FloatingVip vip, Node holder) =>
        holder.Id != input.Node.NodeId ? input.Node.Self : input.Assistants.OrderBy(node => !IsOnLink(vip, node)).FirstOrDefault();

    private static IEnumerable<Target> Targets(RegistrySnapshot snapshot, FloatingVip vip, Node holder, Node sender)
    {
        var services = snapshot.Services
            .Where(service => service.Id == vip.ServiceId || vip.Ports.Any(port => port.ServiceId == service.Id))
            .ToDictionary(service => service.Id, service => ServiceBackends.Of(snapshot, service));
        foreach (var probe in VipProbes.Of(vip))
        {
            if (vip.Ports.FirstOrDefault(port => port.Protocol == PortProtocol.Tcp && port.Port == probe.Port) is not { } port)
            {
                if (!vip.NoAccept)
                    yield return new Target(vip, holder, sender, probe, null);
            }
            else if (services.GetValueOrDefault(port.ServiceId ?? vip.ServiceId ?? "") is { } backends
                && port.Further == 0 && port.MissingIn(backends.Service) == 0
                && (backends.Service.AllowFrom is null || (backends.Service.Admits(sender.Address) && SharesSubnet(vip, sender, probe)))
                && backends.Eligible.Any(backend => backend.IsPassing && backend.Serves(probe.Destination.AddressFamily)))
            {
                yield return new Target(vip, holder, sender, probe, backends.Service);
            }
        }
    }

    private static IReadOnlyList<SendOutcome>? Send(CheckupInput input, List<Target> batch) =>
        input.Probes.Remote.SendFrom([batch[0].Sender], batch.ConvertAll(target => target.Probe))?.Outcomes;

    private static Diagnosed? Explain(CheckupInput input, List<Target> failed)
    {
        var (vip, holder, sender, probe, service) = failed[0];
        var verdict = input.Probes.Follow(Check.Id, probe, ProbePath.BetweenHosts(sender.Id, holder.Id, service?.NetworkId));
        if (verdict.IsAnswered || (service is null && IsPingFiltered(input, failed[0], verdict))
            || (input.Later() is { } later && (HolderOf(later, vip)?.Id != holder.Id || later.Vips.All(known => known.Id != vip.Id))))
            return null;
        if (!IsOnLink(vip, sender) && (verdict.Leg?.Node != holder.Name || verdict.Cause is not { IsRule: true }))
            return holder.Id != input.Node.NodeId ? null : DoctorChecks.VipUntested.Diagnose(vip.Name,
                $"the floating VIP does not answer {sender.Name}, but no other available node is known to be on its network",
                verdict.Evidence, $"test {probe.Destination} from one of its clients");
        var tested = failed.Select(one => one.Service is null ? $"ping to {one.Probe.Destination}"
            : $"{one.Probe.Destination} port {Text.Number(one.Probe.Port)}");
        return Check.Diagnose(verdict, vip.Name,
            $"{holder.Name} holds the floating VIP, but it does not answer {sender.Name}: {string.Join(", ", tested)}",
            verdict.RemedyOn(input.Node.Name) is { } remedy
                ? (verdict.MayAffectOnly(sender.Name) ? "if that is not intended: " : "") + remedy
            : (verdict.HasLeftHost && !verdict.Leg!.IsTunnelled
                ? $"check that the network delivers {probe.Destination} to {holder.Name} and accepts it as a source there " +
                    "(port security, source/destination check, security groups)"
                : $"run 'overlaynet doctor' and 'overlaynet floating-vip explain {vip.Name}' on {holder.Name}"))
            .WarningIf(verdict.IsSkipped || verdict.MayAffectOnly(sender.Name));
    }

    /// <summary>Many hosts and networks filter ping. Then only ARP, or a rule that names the address, shows a fault.</summary>
    private static bool IsPingFiltered(CheckupInput input, Target target, ProbeVerdict verdict) => verdict.Cause switch
    {
        { IsRule: true } rule => rule.IsCatchAll || rule.IsAllowlist,
        null => verdict.Leg is not { IsReply: true }
            && (!verdict.HasLeftHost || ProbeSender.Send(input.Node.Host, new(ProbeProtocol.Icmp, null,
            (target.Sender.Id == input.Node.NodeId ? target.Holder : target.Sender).Address)) != SendOutcome.Answered),
        _ => false,
    };

    private static Node? HolderOf(RegistrySnapshot snapshot, FloatingVip vip) =>
        VipOwnership.Of(vip, snapshot.Nodes, snapshot.VipHolders.FirstOrDefault(lease => lease.Set == vip.LeaseSet)).Holders is [var name]
            ? snapshot.Nodes.First(node => node.Name == name)
            : null;

    private static bool IsOnLink(FloatingVip vip, Node node) => vip.PriorityOf(node) > 0 || SubnetsWith(vip, node).Any();

    /// <summary>Whether the probe will come from the node's own address.</summary>
    private static bool SharesSubnet(FloatingVip vip, Node node, ProbePacket probe) =>
        SubnetsWith(vip, node).Any(subnet => subnet.Contains(probe.Destination));

    private static IEnumerable<IPNetwork> SubnetsWith(FloatingVip vip, Node node) => vip.Addresses.Select(text => text.Split('/'))
        .Where(parts => parts.Length == 2)
        .Select(parts => Kernel.NetworkPrefix.Containing(IPAddress.Parse(parts[0]), int.Parse(parts[1], provider: null)))
        .Where(subnet => subnet.Contains(node.HostAddress));

    /// <param name="Service">Null for a ping.</param>
    private sealed record Target(FloatingVip Vip, Node Holder, Node Sender, ProbePacket Probe, Service? Service);
}
