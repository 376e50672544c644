using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Connections to the managers' API: from this node, and from other nodes if this one is a manager.</summary>
internal static class ApiChecks
{
    private static readonly DoctorCheck Check = DoctorChecks.FirewallApi;
    private const int MaxClients = 4;

    public static IEnumerable<Diagnosed> Run(CheckupInput input, Node self)
    {
        var others = input.OtherNodes.Where(node => node is not { Availability: NodeAvailability.Drain, State: not NodeState.Ready })
            .ToList();
        List<(Node From, Node To)> pairs =
        [
            .. others.Where(node => node.Role == NodeRole.Manager).Select(manager => (self, manager)),
            .. others.Where(node =>
                self.Role == NodeRole.Manager && (node.State != NodeState.Ready || Predict(input, node, self) is not null))
                .Take(MaxClients).Select(client => (client, self)),
        ];
        // One rule is one fault, however many nodes it is about.
        return
            from tested in pairs.Zip(SideBySide.Run(pairs, pair => Test(input, pair.From, pair.To)))
            where tested.Second is not null
            let found = tested.Second!.Finding
            group (Node: (tested.First.From == self ? tested.First.To : tested.First.From).Name, found.About)
                by found with { About = null } into same
            select new Diagnosed(same.Key with { Object = $"{same.Key.Object} {string.Join(", ", same.Select(one => one.Node))}" })
                .Concerning(same.Select(one => Subjects.Node(one.Node)).Concat(same.First().About ?? []));
    }

    private static Diagnosed? Test(CheckupInput input, Node from, Node to)
    {
        var (probe, isOutbound) = (new ProbePacket(ProbeProtocol.Tcp, null, to.Address, to.ApiPort), from.Id == input.Node.NodeId);
        var @object = $"TCP {Text.Number(to.ApiPort)} {(isOutbound ? "to" : "from")}";
        var message = isOutbound
            ? "this host's firewall blocks this node's API requests to the managers"
            : "this host's firewall blocks API requests from other nodes to this manager";
        var works = isOutbound ? input.Probes.Remote.IsReachable(to)
            : input.Probes.Remote.SendFrom([from], [probe]) is { } sent ? sent.Outcomes is [SendOutcome.Answered] : (bool?)null;
        if (works is null && Predict(input, from, to) is { } rule)
            return Check.Diagnose(@object, message, rule.Prediction, rule.Remedy($"tcp dport {Text.Number(to.ApiPort)}")).AsWarning();
        if (works != false)
            return null;
        // Without a cause, the daemon's own findings about heartbeats say all that is known.
        var verdict = input.Probes.Follow(Check.Id, probe, ProbePath.BetweenHosts(from.Id, to.Id));
        return verdict.Cause is null ? null
            : verdict.IsHostRuleOf(input.Node.Name) ? Check.Diagnose(verdict, @object, message, verdict.Cause.Remedy)
            : DoctorChecks.ApiPath.Diagnose(verdict, @object, "connections to the manager's API fail", verdict.RemedyOn(input.Node.Name)!);
    }

    private static Refusal? Predict(CheckupInput input, Node client, Node self) => RulesetWalk.Predict(input.HostRules,
        new FilteredPacket(client.Address, self.HostAddress, FilteredPacket.Tcp, FilteredPacket.AnyPort, self.ApiPort,
            input.Host.Having(self.HostAddress)?.Name), RulesetWalk.Incoming);
}
