using OverlayNet.Contracts;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis;

/// <summary><c>doctor --all-nodes</c>: has every other node check itself, and joins the reports.</summary>
internal static class ClusterExamination
{
    // Each node that is being checked asks others to watch its probes, and they take only a few such requests at a time.
    private const int MaxParallel = 6;

    /// <param name="own">This node's report.</param>
    /// <param name="ask">Gets another node's report.</param>
    /// <param name="progress">Is told how many of the other nodes are done.</param>
    public static DoctorReport Run(DoctorReport own, IEnumerable<Node> nodes, Func<Node, DoctorReport> ask,
        Action<int, int>? progress = null)
    {
        var others = nodes.Where(node => node.Name != own.Node).OrderBy(node => node.Name, StringComparer.Ordinal).ToList();
        var (done, gate) = (0, new Lock());
        var answers = SideBySide.Run(others, node =>
        {
            var answer = TryAsk(node, ask);
            lock (gate)
                progress?.Invoke(++done, others.Count);
            return answer;
        }, MaxParallel);
        List<DoctorReport> reports = [own, .. answers.Select(answer => answer.Report).OfType<DoctorReport>()];
        var findings = reports.SelectMany(report => report.Findings.Select(finding => finding with { FoundOn = report.Node }))
            .Concat(answers.Select(answer => answer.Skipped).OfType<Finding>().Select(finding => finding with { FoundOn = own.Node }));
        return own with
        {
            Nodes = [.. reports.Select(report => report.Node)],
            Checked = [.. reports.SelectMany(report => report.Checked).Distinct()],
            Findings = FindingGroup.Fold(findings, own.Node),
        };
    }

    private static (DoctorReport? Report, Finding? Skipped) TryAsk(Node node, Func<Node, DoctorReport> ask)
    {
        if (node is { Availability: NodeAvailability.Drain, State: not NodeState.Ready })
            return (null, Skipped("it is drained and switched off", null) with { Severity = Severity.Info });
        try
        {
            return (ask(node), null);
        }
        catch (Exception e) when (e is CommandFailure or DaemonUnreachable)
        {
            var reason = e is CommandFailure { IsUnknownRoute: true } ? "its daemon or this node's runs an earlier release" : e.Message;
            return (null, Skipped(reason, $"run 'overlaynet doctor' on {node.Name}"));
        }

        Finding Skipped(string reason, string? remedy) =>
            DoctorChecks.DoctorSkipped.Found(node.Name, $"the node was not checked: {reason}", null, remedy)
                .Concerning(Subjects.Node(node.Name));
    }
}
