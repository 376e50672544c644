using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Connects to the published ports of every node. Another node tests this node's own too, because only a packet from outside passes the
/// hooks that clients' packets pass.
/// </summary>
internal static class PublishedChecks
{
    private static readonly DoctorCheck Check = DoctorChecks.PublishedPort, Firewall = DoctorChecks.FirewallPublished;

    /// <returns>Each finding with the ID of its service.</returns>
    public static List<(string ServiceId, Diagnosed Found)> Run(CheckupInput input)
    {
        if (input.Node.Self is not { } self)
            return [];
        var ports = Ports(input.Node.Snapshot).OrderBy(port => port.Node.Id != self.Id).Take(ServiceChecks.MaxProbes).ToList();
        var tested = SideBySide.Run<(IEnumerable<Node> Senders, List<PortAttempt> Ports), List<Result>>(
            [(input.Assistants, ports.FindAll(port => port.Node.Id == self.Id)), ([self], ports.ConvertAll(Directly))],
            batch => input.Probes.Remote.SendFrom(batch.Senders, batch.Ports.ConvertAll(port => port.Probe)) is var (sender, outcomes)
                ? [.. batch.Ports.Zip(outcomes, (port, outcome) => new Result(port, sender, outcome))]
                : []);
        // The view from outside counts where there is one.
        var failed = tested.SelectMany(results => results).DistinctBy(result => result.Port.Key)
            .Where(result => result.Outcome != SendOutcome.Answered).ToList();
        if (failed.Count > 0 && input.Later() is { } later)
            failed = [.. failed.IntersectBy(Ports(later).Select(port => port.Key), result => result.Port.Key)];
        var groups = failed.GroupBy(result => (result.Port.Service.Id, result.Port.Port.Published, result.Sender.Id, result.Outcome))
            .ToList();
        var found = groups.Zip(SideBySide.Run(groups, same => Explain(input, [.. same]), ServiceChecks.AtOnce))
            .Where(one => one.Second is not null).Select(one => (one.First.Key.Item1, one.Second!));
        // Other nodes connect only to the address that the registry has for this one.
        var untested = OtherFamily(input, self)
            .Select(address => (Address: address, Tested: failed.Select(result => result.Port.Port).ToHashSet()))
            .Prepend((Address: self.HostAddress, Tested: [.. tested[0].Select(result => result.Port.Port)]));
        return [.. found,
            .. untested.SelectMany(one => Predict(input, one.Address, one.Tested)).DistinctBy(one => one.Item2.Finding.Object)];

        // A host behind NAT may be unable to reach its own public address.
        PortAttempt Directly(PortAttempt port) =>
            port.Node.Id == self.Id ? port with { Node = self with { Address = self.HostAddress } } : port;
    }

    private static Diagnosed? Explain(CheckupInput input, List<Result> results)
    {
        var ((service, port, node), sender, outcome) = results[0];
        var (number, nodes) = (Text.Number(port.Published), string.Join(", ", results.Select(result => result.Port.Node.Name)));
        var verdict = input.Probes.Follow(Check.Id, results[0].Port.Probe, ProbePath.BetweenHosts(sender.Id, node.Id, service.NetworkId));
        if (verdict.IsAnswered)
            return null;
        if (sender.Id != node.Id && verdict.MayAffectOnly(sender.Name))
            return DoctorChecks.PublishedFiltered.Diagnose(verdict, number,
                $"published port {number} of service {service.Name} at {nodes} is closed to {sender.Name}; other clients may reach it",
                "if that is not intended: " +
                    (verdict.RemedyOn(input.Node.Name) ?? $"allow TCP port {number} in the network between the hosts"))
                .Concerning(results.Select(result => result.Port.Node.Name).Append(sender.Name).Select(Subjects.Node));
        // A rule that drops the tunnel packet breaks the path to a backend, which is another finding's cause.
        if (verdict.IsHostRuleOf(input.Node.Name) && node.Id == input.Node.NodeId && !verdict.Leg!.IsTunnelled)
            return Blocked($"TCP {number}", verdict.Evidence, verdict.Cause!.Remedy).Concerning(verdict.About);
        return Check.Diagnose(number, $"published port {number} of service {service.Name} " +
                $"{(outcome == SendOutcome.Refused ? "refuses connections" : "does not answer")} at {nodes}",
            $"tested from {sender.Name}; {verdict.Evidence}",
            outcome == SendOutcome.Refused && verdict is { Cause.IsBareReason: true, Leg.Place: "" }
                ? $"run 'overlaynet status' on {nodes} to see whether the port could be published"
                : verdict.RemedyOn(input.Node.Name)
                    ?? $"fix any broken path to the backends first; then run 'overlaynet doctor' on {nodes}")
            .WarningIf(verdict.IsSkipped || (service.AllowFrom is not null && verdict.Cause is not { IsRule: true }))
            .Concerning(results.Select(result => Subjects.Node(result.Port.Node.Name)).Append(Subjects.Service(service.Name)))
            .Concerning(verdict.About);
    }

    /// <summary>An address of the other IP version on the node's underlay interface, if it has one.</summary>
    private static IEnumerable<IPAddress> OtherFamily(CheckupInput input, Node self) => input.Host.Addresses
        .Where(entry => entry.Interface == input.Host.Having(self.HostAddress)?.Index).Select(entry => entry.Address)
        .Except(input.Node.Snapshot.Vips.SelectMany(VipProbes.Of).Select(probe => probe.Destination))
        .Where(address => address.AddressFamily != self.Address.AddressFamily && !address.IsIPv6LinkLocal && !IPAddress.IsLoopback(address))
        .Take(1);

    private static Diagnosed Blocked(string ports, string evidence, string remedy) =>
        Firewall.Diagnose(ports, $"this host's firewall blocks connections to published ports: {ports}", evidence, remedy);

    private static IEnumerable<PortAttempt> Ports(RegistrySnapshot snapshot) =>
        from backends in ServiceBackends.OfAll(snapshot)
        let service = backends.Service
        from port in service.Ports
        where port is { Published: > 0, Protocol: PortProtocol.Tcp, Further: 0 }
            && snapshot.Nodes.Where(CheckupInput.IsServing).All(sender => service.Admits(sender.Address))
        let isEverywhere = port.Mode == PublishMode.Ingress && service.PublishPolicy == PublishPolicy.Cluster
        from node in snapshot.Nodes
        where port.On?.Contains(node.HostAddress) != false && CheckupInput.IsServing(node)
        where backends.Eligible.Any(backend => backend.IsPassing && backend.Serves(node.Address.AddressFamily)
            && (isEverywhere || backend.Node?.Id == node.Id))
        select new PortAttempt(service, port, node);

    /// <summary>For this node's ports that no other node has tested, such as those of UDP.</summary>
    private static IEnumerable<(string, Diagnosed)> Predict(CheckupInput input, IPAddress own, HashSet<ServicePort> tested) =>
        from service in input.Node.Snapshot.Services
        join view in input.Networks on service.NetworkId equals view.Network.Id
        where view.SourceFor(own) is not null
        from port in service.Ports
        where port is { Published: > 0, Mode: PublishMode.Ingress } && port.On?.Contains(own) != false && !tested.Contains(port)
        let rule = Stops(input, own, view, port)
        where rule is not null
        group (Protocol: Text.Word(port.Protocol), Number: Text.Number(port.Published)) by rule into same
        select ("",
            Blocked(string.Join(", ", same.Select(port => $"{port.Protocol.ToUpperInvariant()} {port.Number}")), same.Key.Prediction,
            same.Key.ForwardRemedy($"{same.First().Protocol} dport {same.First().Number}")).WarningIf(true));

    private static Refusal? Stops(CheckupInput input, IPAddress own, NetworkView view, ServicePort port)
    {
        Refusal? ForEverybody(FilteredPacket packet, params string[] hooks) =>
            RulesetWalk.Predict(input.HostRules, packet, hooks) is { } rule
            && !Allowlist.AdmitsOtherClients(input.HostRules!, packet, HostLinks.InnerSubnets(input.Host), hooks) ? rule : null;
        var arriving =
            new FilteredPacket(own, own, port.Protocol == PortProtocol.Udp ? FilteredPacket.Udp : FilteredPacket.Tcp,
            FilteredPacket.AnyPort, port.Published, input.Host.Having(own)?.Name);
        arriving = arriving with { Source = FilteredPacket.Outside(arriving.IPv6) };
        return ForEverybody(arriving, "ingress", "prerouting") ?? (view.TransitFor(own) is not { } inside ? null : ForEverybody(
            arriving with { Destination = inside, Output = ObjectNames.TransitLink(input.Node.NodeId, view.Network), Translated = true },
                "forward"));
    }

    private sealed record Result(PortAttempt Port, Node Sender, SendOutcome Outcome);

    private sealed record PortAttempt(Service Service, ServicePort Port, Node Node)
    {
        public (string, int, string) Key => (Service.Id, Port.Published, Node.Id);

        public ProbePacket Probe => new(ProbeProtocol.Tcp, null, Node.Address, Port.Published);
    }
}
