using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis;
using OverlayNet.Tools.Output;
using static OverlayNet.Contracts.DoctorChecks;

namespace OverlayNet.UnitTests.Tools.Diagnosis;

/// <summary><c>doctor --all-nodes</c> on node1, with given reports of three nodes.</summary>
public sealed class ClusterExaminationTests
{
    private static readonly Node[] Nodes =
        [.. Enumerable.Range(1, 3).Select(i => new Node { Id = $"n{i}", Name = $"node{i}", Dc = "dc1", Address = IPAddress.Loopback })];

    [Fact]
    public void The_rule_on_one_node_explains_what_the_others_see() => Assert.Equal(["firewall.vxlan on node3"], CausesOf(node =>
        node == "node3"
            ? [Found(FirewallVxlan, "UDP", "node1", "node2"), Found(VxlanPath, "app to node1", "node1"), Found(ServiceDown, "web", "node1")]
            : [Found(VxlanPath, "app to node3", "node3"), Found(ServiceDown, "web")]));

    [Fact]
    public void A_path_that_both_ends_report_is_one_fault() => Assert.Equal(["vxlan.path on node1"], CausesOf(node => node switch
    {
        "node1" => [Found(VxlanPath, "app to node2", "node2")],
        "node2" => [Found(VxlanPath, "app to node1", "node1")],
        _ => [],
    }));

    [Fact]
    public void The_node_of_a_backend_has_the_best_evidence() =>
        Assert.Equal(["backend.refused on node2"], CausesOf(_ => [Found(BackendRefused, "db2", "node2")]));

    [Fact]
    public void Faults_of_different_hosts_stay_apart() => Assert.Equal(["firewall.forward on node1", "firewall.forward on node2",
        "outside.lost on node3"], CausesOf(node => [Found(node == "node3" ? OutsideLost : FirewallForward, "app") with { Remedy = node }])
        .Order(StringComparer.Ordinal));

    [Fact]
    public void Nodes_that_were_not_checked_are_named_with_the_reason()
    {
        var off = Nodes[0] with { Name = "node4", Availability = NodeAvailability.Drain, State = NodeState.Down };

        var report = ClusterExamination.Run(new DoctorReport { Node = "node1" }, [.. Nodes, off],
            node => throw new CommandFailure(ExitCodes.Failed, "timed out") { IsUnknownRoute = node.Name == "node3" });

        Assert.Equal(["node1"], report.Nodes);
        Assert.Collection(report.Findings.Select(finding => $"{finding.Severity} {finding.Check} {finding.Object}: {finding.Message}"),
            line => Assert.Matches("^warning doctor.skipped node2: .*timed out", line),
            line => Assert.Matches("^warning doctor.skipped node3: .*earlier release", line),
            line => Assert.Matches("^info doctor.skipped node4: .*drained", line));
    }

    [Theory]
    [InlineData("--fix")]
    [InlineData("--quick")]
    [InlineData("--only=paths")]
    public async Task Options_for_one_node_are_refused(string option)
    {
        var (code, _, error) = await Cli.Run("doctor", "--all-nodes", option, "--socket", "/nonexistent/api.sock");

        Assert.Equal(2, code);
        Assert.Contains("cannot be used together", error, StringComparison.Ordinal);
    }

    private static Finding Found(DoctorCheck check, string @object, params string[] nodes) =>
        check.Found(@object, "", null, null).Concerning(nodes.Select(Subjects.Node));

    private static IEnumerable<string> CausesOf(Func<string, Finding[]> findingsOf)
    {
        DoctorReport ReportOf(Node node) => new() { Node = node.Name, Findings = findingsOf(node.Name) };
        return ClusterExamination.Run(ReportOf(Nodes[0]), Nodes, ReportOf).Findings.Where(finding => finding.Cause is null)
            .Select(finding => $"{finding.Check} on {finding.FoundOn}");
    }
}
