using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Connections from this manager to the other managers' etcd, which can be blocked while their API answers.</summary>
internal static class EtcdChecks
{
    public static IEnumerable<Diagnosed> Run(CheckupInput input, Node self)
    {
        var managers = input.OtherNodes.Where(node => node.Role == NodeRole.Manager && self.Role == NodeRole.Manager).ToList();
        // Managers may use other ports than this one, so only a rule that is seen to drop the probe counts.
        List<(Node To, int Port)> targets = managers.Count == 0 ? [] :
            [.. from port in input.Firewall()?.Ports ?? [] where port.Purpose == "etcd" from node in managers select (node, port.Port)];
        return SideBySide.Run(targets, target => Test(input, self, target.To, target.Port)).OfType<Diagnosed>()
            .DistinctBy(found => found.Finding.Remedy);
    }

    private static Diagnosed? Test(CheckupInput input, Node self, Node to, int port)
    {
        if (Attempt.Connect(input.Node.Host, null, to.Address, port) is null || !input.Probes.Remote.IsReachable(to))
            return null;
        var verdict = input.Probes.Follow(DoctorChecks.FirewallEtcd.Id, new ProbePacket(ProbeProtocol.Tcp, null, to.Address, port),
            ProbePath.BetweenHosts(self.Id, to.Id));
        return verdict.Cause is not { IsRule: true } && verdict.MissedBy is null ? null
            : DoctorChecks.FirewallEtcd.Diagnose($"TCP {Text.Number(port)} to {to.Name}",
                "a firewall blocks etcd between the managers, so they cannot replicate the registry", verdict.Evidence,
                verdict.RemedyOn(input.Node.Name) ?? $"allow TCP {Text.Number(port)} in the network between the managers")
                .Concerning(verdict.About.Prepend(Subjects.Node(to.Name)));
    }
}
