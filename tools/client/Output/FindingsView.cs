using OverlayNet.Contracts;

namespace OverlayNet.Tools.Output;

/// <summary>Findings as a person reads them: what, on which object, the evidence, and what to do.</summary>
internal static class FindingsView
{
    public static void Write(TextWriter output, IEnumerable<Finding> findings)
    {
        foreach (var finding in findings)
            Write(output, finding, finding.Severity);
    }

    public static void Write(TextWriter output, Finding finding, string label, string indent = "")
    {
        output.WriteLine($"{indent}{label}: {finding.Check} {finding.Object}: {finding.Message}");
        if (finding.Evidence is { Length: > 0 } evidence)
            output.WriteLine($"{indent}  evidence: {evidence}");
        if (finding.Remedy is { Length: > 0 } remedy)
            output.WriteLine($"{indent}  remedy: {remedy}");
    }

    public static string Totals(IReadOnlyCollection<Finding> findings) =>
        $"{Text.Count(findings.Count(finding => finding.Severity == Severity.Error), "error")}, " +
        Text.Count(findings.Count(finding => finding.Severity == Severity.Warning), "warning");
}
