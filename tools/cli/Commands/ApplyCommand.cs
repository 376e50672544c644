using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet apply</c>: makes the cluster what files say.</summary>
internal static class ApplyCommand
{
    private static readonly string[] Endings = [".yaml", ".yml", ".json"];

    public static Command Create(Shell shell)
    {
        var files = new Option<string[]>("--file", "-f")
        {
            Description = "Cluster file, directory of .yaml, .yml and .json files (subdirectories are not read), or - for standard " +
                $"input. {HelpText.Repeatable}",
            HelpName = "FILE",
            Required = true
        };
        var dry = new Option<bool>("--dry-run")
        {
            Description = "Show the planned changes without making them. Exits with code 3 if there are any."
        };
        var prune = new Option<bool>("--prune")
        {
            Description = "Remove objects that an earlier apply with the same 'name:' created and that are no longer in the files."
        };
        var adopt = new Option<bool>("--adopt")
        {
            Description = "Take ownership of existing objects that the files describe and no file owns, so that --prune can remove " +
                "them later."
        };
        var revision = new Option<long?>("--revision")
        {
            Description = "Apply only if the affected objects were not changed or removed since this revision, which --dry-run prints. " +
                "Default: no revision check.",
            HelpName = "N"
        };
        var command = new CliCommand(
            "apply", "Create or update networks, services and floating VIPs to match YAML or JSON files.",
            "apply --dry-run -f cluster.yaml", "apply -f cluster.yaml", "apply --prune -f cluster.d", "apply -f -")
        {
            files, dry, prune, adopt, revision,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var sections = FileSection.All(parsed.RootCommandResult.Command);
            var described = new ClusterFile(sections);
            var input = new InputReader();
            var inputs = InputFiles.Read(input, parsed.GetValue(files)!, Endings);
            foreach (var (file, text) in inputs)
                described.Read(file, text);
            Refuse(parsed, input, described.Problems);
            var skipped = new SkippedClusterFiles(parsed.GetValue(files)!, inputs, Endings, sections, parsed.GetValue(prune));
            foreach (var folder in skipped.Folders(described.Set))
                parsed.InvocationConfiguration.Error.WriteLine($"warning: subfolder {folder} is not read; to apply it, add -f {folder}");
            using var api = shell.Connect(parsed);
            var request = new ApplyRequest
            {
                Set = described.Set,
                Objects = [.. described.Objects.Select(item => item.Wanted)],
                Merge = described.Merged.Count > 0 ? described.Merged : null,
                Prune = parsed.GetValue(prune),
                Adopt = parsed.GetValue(adopt),
                DryRun = parsed.GetValue(dry),
                Revision = parsed.GetValue(revision),
            };
            if (request.Prune && !skipped.IsEmpty)
                request = await CheckRemovalsAsync(parsed, api, request, input, skipped, cancellation);
            await PolicyPreview.WarnAsync(parsed, api, request, cancellation);
            var body = await SendAsync(api, request, cancellation);
            var report = ApiClient.Parse(body, OverlayNetJson.Default.ApplyReport);
            var problems = report.Problems.Select(problem => problem.Object is { } place
                && place < described.Objects.Count
                ? new Problem(ClusterFile.PlaceOf(described.Objects[place], problem.Error), problem.Error.Message,
                    problem.Error.Remedy ?? "")
                : new Problem(new Place("--prune"), problem.Error.Message, problem.Error.Remedy ?? "")).ToList();
            if (shell.WantsJson(parsed))
                Shell.WriteJson(parsed.InvocationConfiguration.Output, body);
            Refuse(parsed, input, problems);
            if (report.Stale == true)
                parsed.InvocationConfiguration.Error.WriteLine("warning: the manager has no quorum, so this plan may be stale");
            if (!request.DryRun)
                await EmptyGroups.WarnAsync(parsed.InvocationConfiguration.Error, api, request, cancellation);
            var changes = report.Changes.Where(change => change.Done || request.DryRun);
            foreach (var warning in changes.Select(ServiceWarnings.Of).OfType<string>())
                parsed.InvocationConfiguration.Error.WriteLine($"warning: {warning}");
            return shell.WantsJson(parsed) ? ExitCode(report, parsed.GetValue(dry)) : Write(parsed, report, parsed.GetValue(dry));
        });
        return command;
    }

    /// <summary>Asks for a dry run, and refuses if it removes what a skipped file describes.</summary>
    /// <returns>The request, bound to the revision that was checked.</returns>
    private static async Task<ApplyRequest> CheckRemovalsAsync(ParseResult parsed, ApiClient api, ApplyRequest request,
        InputReader input, SkippedClusterFiles skipped, CancellationToken cancellation)
    {
        var plan = ApiClient.Parse(await SendAsync(api, request with { DryRun = true }, cancellation), OverlayNetJson.Default.ApplyReport);
        Refuse(parsed, input, [.. skipped.Conflicts(request.Set, plan.Changes)]);
        return request with { Revision = request.Revision ?? plan.Revision };
    }

    private static async Task<byte[]> SendAsync(ApiClient api, ApplyRequest request, CancellationToken cancellation)
    {
        try
        {
            return await api.WithLongTimeout().SendAsync(ClusterApi.Apply, request, cancellation);
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested && !request.DryRun)
        {
            throw new CommandFailure(ExitCodes.Failed, "interrupted; the files may be partly applied", "run the same command again");
        }
        catch (CommandFailure failure) when (failure.IsUnknownRoute)
        {
            throw new CommandFailure(ExitCodes.Failed, "the daemon is too old to support 'overlaynet apply'",
                "upgrade the daemon; 'overlaynet status' shows its version");
        }
    }

    private static void Refuse(ParseResult parsed, InputReader input, IReadOnlyList<Problem> problems)
    {
        if (problems.Count == 0)
            return;
        ProblemList.Write(parsed.InvocationConfiguration.Error, problems, input);
        throw new CommandFailure(ExitCodes.BadInput,
            $"nothing was changed: {Text.Number(problems.Count)} {(problems.Count == 1 ? "error" : "errors")} found",
            "fix the errors listed above and try again");
    }

    private static int Write(ParseResult parsed, ApplyReport report, bool isDry)
    {
        var output = parsed.InvocationConfiguration.Output;
        foreach (var change in isDry ? report.Changes : report.Changes.Where(change => change.Done))
            Difference.Write(output, change);
        foreach (var left in report.Left)
            output.WriteLine($"  {left} is no longer in the applied files; add --prune to remove it");
        foreach (var unowned in report.Unowned)
            output.WriteLine($"  {unowned} is not owned by these files, so --prune will never remove it; add --adopt to change that");
        if (report.Stopped is { } stopped)
        {
            var open = report.Changes.Where(change => !change.Done).Select(change => $"{change.Kind} {change.Name}").ToList();
            if (open.Count == 0)
                throw new CommandFailure(ExitCodes.Failed, stopped.Message, stopped.Remedy);
            throw new CommandFailure(ExitCodes.Failed, $"{stopped.Message}. Not applied: {string.Join(", ", open)}",
                $"{stopped.Remedy}; then run the same command again to apply the remaining changes");
        }
        var same = report.Unchanged == 0 ? "" : $"; {Text.Number(report.Unchanged)} unchanged";
        output.WriteLine(!isDry ? $"{Difference.Count(report.Changes, "created", "changed", "removed")}{same}"
            : report.Changes.Count == 0 ? $"nothing to do{same}"
            : $"{Difference.Count(report.Changes, "to create", "to change", "to remove")}{same}. To apply exactly this plan, use " +
                $"--revision {Text.Number(report.Revision)}");
        return ExitCode(report, isDry);
    }

    private static int ExitCode(ApplyReport report, bool isDry) =>
        report.Stopped is not null ? ExitCodes.Failed : isDry && report.Changes.Count > 0 ? ExitCodes.Differs : ExitCodes.Ok;
}
