using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis;

/// <summary>A report of <c>doctor</c> as a person reads it: each fault once, its cause first and its effects below it.</summary>
internal static class DoctorView
{
    // With these, one fault fits in 15 lines however large the cluster is.
    private const int MaxEffectLines = 8, MaxNames = 5, MaxFaultsPerCheck = 3;

    public static void Write(TextWriter output, DoctorReport report, bool verbose)
    {
        foreach (var line in report.Fixed)
            output.WriteLine($"fixed: {line}");
        var faults = FindingGroup.Of(report.Findings, report.Node);
        foreach (var alike in faults.GroupBy(fault => (fault.Severity, fault.Cause.Check)))
        {
            var shown = verbose ? int.MaxValue : MaxFaultsPerCheck;
            foreach (var fault in alike.Take(shown))
                Write(output, fault, verbose);
            if (alike.Skip(shown).Select(fault => fault.Cause.Object).ToList() is [_, ..] rest)
                output.WriteLine($"{alike.Key.Severity}: {alike.Key.Check} also for {Names(rest)}; --verbose shows them");
        }
        if (verbose && report.Stages.Count > 0)
            Write(output, report.Stages);
        var totals = FindingsView.Totals([.. faults.Select(Heading)]);
        var skipped = report.Findings.Where(finding => finding.Is(DoctorChecks.DoctorSkipped)).Select(finding => finding.Object).ToList();
        output.WriteLine($"{(report.Nodes is { } nodes ? Text.Count(nodes.Count, "node") : $"node {report.Node}")}: " +
            $"{Text.Count(report.Checked.Count, "check")}, {totals}{(skipped is [] ? "" : $"; not checked: {Names(skipped)}")}");
    }

    private static Finding Heading(FindingGroup fault) => Located(fault.Cause) with { Severity = fault.Severity };

    /// <summary>A finding speaks of "this node", and its remedy is meant for that node.</summary>
    private static Finding Located(Finding finding) => finding.FoundOn is null || finding.Is(DoctorChecks.DoctorSkipped) ? finding
        : finding with
        {
            Message = $"{finding.Message} [found on {finding.FoundOn}]",
            Remedy = finding.Remedy is { Length: > 0 } remedy && !remedy.StartsWith("on ", StringComparison.Ordinal)
                ? $"on {finding.FoundOn}: {remedy}"
                : finding.Remedy,
        };

    private static void Write(TextWriter output, FindingGroup fault, bool verbose)
    {
        FindingsView.Write(output, [Heading(fault)]);
        if (fault.Effects.Select(effect => effect.FoundOn).OfType<string>().Where(node => node != fault.Cause.FoundOn).Distinct()
            .Order(StringComparer.Ordinal).ToList() is [_, ..] observers)
            output.WriteLine($"  also seen from: {Names(observers)}");
        if (verbose)
        {
            foreach (var effect in fault.Effects)
                FindingsView.Write(output, Located(effect), "effect", indent: "  ");
            return;
        }
        var kinds = fault.Effects.Where(effect => (effect.Check, effect.Object) != (fault.Cause.Check, fault.Cause.Object))
            .DistinctBy(effect => (effect.Check, effect.Object)).GroupBy(effect => effect.Check).ToList();
        foreach (var kind in kinds.Take(MaxEffectLines))
        {
            var (first, others) = (Located(kind.First()), kind.Skip(1).Select(effect => effect.Object).ToList());
            output.WriteLine($"  effect: {first.Check} {first.Object}: {first.Message}{(others is [] ? "" : $" (also {Names(others)})")}");
        }
        if (kinds.Count > MaxEffectLines)
            output.WriteLine($"  more effects: {Names([.. kinds.Skip(MaxEffectLines).Select(kind => kind.Key)])}; --verbose shows them");
    }

    private static void Write(TextWriter output, IReadOnlyList<DoctorStage> stages)
    {
        var table = new Table("STAGE", "MS", "ANSWER");
        foreach (var stage in stages)
            table.Add(stage.Name, string.Create(CultureInfo.InvariantCulture, $"{stage.Milliseconds:0.0}"),
                stage.Ok ? stage.Detail : $"FAILED: {stage.Detail}");
        table.Write(output);
    }

    private static string Names(List<string> names) =>
        string.Join(", ", names.Take(MaxNames)) + (names.Count > MaxNames ? $" and {Text.Number(names.Count - MaxNames)} more" : "");
}
