using System.CommandLine;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Diagnosis;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Offline;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet doctor</c>: what is wrong with this node, and what to do about it.</summary>
internal static class DoctorCommand
{
    // The daemon's turn, before what it was told to repair is looked at.
    private static readonly TimeSpan RepairTime = TimeSpan.FromMilliseconds(1400);

    public static Command Create(Shell shell)
    {
        var quick = new Option<bool>("--quick")
        {
            Description = "Run only the daemon's built-in checks, which send no probe packets and do not need root."
        };
        var fix = new Option<bool>("--fix")
        {
            Description = "Repair the problems that are safe to fix automatically, and list the repairs.",
        };
        var allNodes = new Option<bool>("--all-nodes")
        {
            Description = "Check every node of the cluster, and report a fault that several nodes see only once.",
        };
        var verbose = new Option<bool>("--verbose", "-v")
        {
            Description = "Also print every effect of a fault in full, and each stage of DNS resolution with its latency.",
        };
        var only = Inputs.Texts("--only",
            $"Run only this group of checks ({string.Join(", ", Checkup.Names)}). Default: all checks.", "CHECK");
        only.CompletionSources.Add(Checkup.Names.ToArray());
        var state = StatusCommand.StateOption();
        var command = new CliCommand(
            "doctor",
            "Diagnose this node's kernel, network connectivity and cluster state. Works without the daemon. Exits with code 1 if a check " +
                "finds an error.",
            "doctor", "doctor --all-nodes", "doctor --verbose", "doctor --fix", "doctor --json", "doctor --state /var/lib/overlaynet")
        { allNodes, quick, fix, verbose, only, state };
        command.Validators.Add(result =>
        {
            foreach (var name in (result.GetValue(only) ?? []).Except(Checkup.Names))
                result.AddError(Inputs.Complaint($"--only '{name}': there is no such check",
                    $"use one of {string.Join(", ", Checkup.Names)}"));
            if (result.GetValue(only) is { Length: > 0 } && result.GetValue(quick))
                result.AddError(
                    Inputs.Complaint(
                        "--only and --quick cannot be used together",
                        "use only one of them; --quick runs only the daemon's built-in checks"));
            foreach (var other in new Option[] { fix, quick, only })
            {
                if (result.GetValue(allNodes) && (other is Option<bool> flag ? result.GetValue(flag) : result.GetValue(only) is [_, ..]))
                    result.AddError(Inputs.Complaint($"--all-nodes and {other.Name} cannot be used together",
                        $"run 'overlaynet doctor {other.Name}' on each node that needs it"));
            }
        });
        command.SetAction(async (parsed, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            var json = shell.WantsJson(parsed);
            var repairs = parsed.GetValue(fix);
            using var progress = new ProgressLine(json || Console.IsErrorRedirected ? null : parsed.InvocationConfiguration.Error);
            var report = parsed.GetValue(quick)
                ? await QuickAsync(shell, parsed, parsed.GetValue(state)!, cancellation)
                : await ExamineAsync(shell, parsed, parsed.GetValue(state)!, repairs, parsed.GetValue(only) ?? [],
                    (done, all) => progress.Show(done, all, "of the checks"), cancellation);
            if (parsed.GetValue(allNodes))
                report = await AddOtherNodesAsync(shell, parsed, parsed.GetValue(state)!, report,
                    (done, all) => progress.Show(done, all, "of the other nodes"), cancellation);
            progress.Dispose();
            if (json)
                Shell.WriteJson(output, JsonSerializer.SerializeToUtf8Bytes(report, OverlayNetJson.Default.DoctorReport));
            else
                DoctorView.Write(output, report, parsed.GetValue(verbose));
            return report.Findings.Any(finding => finding.Severity == Severity.Error) ? ExitCodes.Failed : ExitCodes.Ok;
        });
        return command;
    }

    /// <summary>Also for <c>overlaynet bundle</c>.</summary>
    /// <param name="only">Names of checks; empty: all.</param>
    public static async Task<DoctorReport> ExamineAsync(
        Shell shell, ParseResult parsed, string state, bool fix, IReadOnlyCollection<string> only,
        Action<int, int>? progress, CancellationToken cancellation)
    {
        NodeReading? Again() => ReadAsync(shell, parsed, state, cancellation).GetAwaiter().GetResult();
        using var first = await TakeSteadyAsync(shell, parsed, state, cancellation);
        if (first is null)
            return await QuickAsync(shell, parsed, state, cancellation);
        // Without them nothing of the kernel can be read, and what cannot be read must not look healthy.
        if (DaemonChecks.Capabilities("this program", DaemonChecks.ReadCapabilities(Environment.ProcessId))
            .ToList() is { Count: > 0 } missing)
            return new DoctorReport
            {
                Node = first.Node.Name,
                Checked = ["capabilities"],
                Findings = [.. missing.Concat(DaemonChecks.Condition(first.Node)).Select(found => found.Finding)],
            };
        var examined = new Examination(first, Again).Run(only, progress);
        var done = new List<string>();
        if (fix && examined.Findings.Count > 0)
        {
            done = await FixAsync(shell, parsed, first.IsRunning, examined, cancellation);
            await Task.Delay(RepairTime, cancellation);
            using var after = Again();
            examined = after is null ? examined : new Examination(after, Again).Run(only);
        }
        return new DoctorReport
        {
            Node = first.Node.Name,
            Checked = examined.Checked,
            Findings = examined.Findings,
            Stages = examined.Stages,
            Fixed = done,
        };
    }

    /// <exception cref="CommandFailure">This node knows no cluster.</exception>
    private static async Task<DoctorReport> AddOtherNodesAsync(Shell shell, ParseResult parsed, string state, DoctorReport own,
        Action<int, int> progress, CancellationToken cancellation)
    {
        using var node = await NodeView.OpenAsync(parsed.GetValue(shell.Socket)!, state, cancellation)
            ?? throw new CommandFailure(ExitCodes.Failed, "--all-nodes: this node knows no cluster",
                "run 'overlaynet doctor' without --all-nodes, or on a member of the cluster");
        using var api = shell.Connect(parsed);
        return ClusterExamination.Run(own, node.Snapshot.Nodes, other => node.Condition == DaemonCondition.Running
            ? api.CallAsync(NodesApi.FullDoctor.For(other.Id), cancellation).GetAwaiter().GetResult()
            : throw new CommandFailure(ExitCodes.Failed, "only this node's daemon can ask it, and that does not answer"), progress);
    }

    /// <summary>A daemon that is being restarted has no socket while it ends, no process for a moment, and no socket again while it
    /// starts.</summary>
    private static async Task<NodeReading?> TakeSteadyAsync(Shell shell, ParseResult parsed, string state, CancellationToken cancellation)
    {
        var (begun, wasDead) = (TimeProvider.System.GetTimestamp(), false);
        while (true)
        {
            var reading = await ReadAsync(shell, parsed, state, cancellation);
            var passes = reading?.Node.Condition switch
            {
                DaemonCondition.Dead => !wasDead,
                // One that is stuck has taken longer than this to not answer.
                DaemonCondition.Hung =>
                    TimeProvider.System.GetElapsedTime(begun) < NodeView.Change || reading.Node.Pid is { } pid && NodeView.IsStarting(pid),
                _ => false,
            };
            if (reading is null || !passes)
                return reading;
            wasDead = reading.Node.Condition == DaemonCondition.Dead;
            reading.Dispose();
            await Task.Delay(Attempt.Moment, cancellation);
        }
    }

    private static async Task<List<string>> FixAsync(Shell shell, ParseResult parsed, bool isRunning, Examined examined,
        CancellationToken cancellation)
    {
        var done = new List<string>();
        foreach (var (finding, repair) in examined.Repairable.Select(found => (found.Finding, found.Fix!)))
        {
            try
            {
                repair();
                done.Add($"{finding.Check} {finding.Object}: {finding.Remedy}");
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException or KernelException)
            {
                done.Add($"{finding.Check} {finding.Object}: repair failed: {e.Message}");
            }
        }
        var rest = examined.Findings.ExceptBy(examined.Repairable.Select(found => found.Finding.ToReference()), one => one.ToReference());
        if (isRunning && rest.Any(finding => DoctorChecks.Of(finding) is { IsRepairedByResync: true }))
        {
            using var api = shell.Connect(parsed);
            await api.SendAsync(DaemonApi.Resync, cancellation);
            done.Add("asked the daemon to resync the kernel with the desired state");
        }
        return done;
    }

    /// <summary>The daemon's own checks; when it does not answer, its disk.</summary>
    private static async Task<DoctorReport> QuickAsync(Shell shell, ParseResult parsed, string state, CancellationToken cancellation)
    {
        using var api = shell.Connect(parsed);
        try
        {
            var report = await api.CallAsync(DaemonApi.Doctor, cancellation);
            return report with { Findings = FindingGroup.Fold(report.Findings, report.Node) };
        }
        catch (DaemonUnreachable failure)
        {
            return KernelAndDisk.Look(state).ToDoctor(failure.Message);
        }
    }

    private static Task<NodeReading?> ReadAsync(Shell shell, ParseResult parsed, string state, CancellationToken cancellation) =>
        NodeReading.TakeAsync(parsed.GetValue(shell.Socket)!, () => shell.Connect(parsed), state, cancellation);
}
