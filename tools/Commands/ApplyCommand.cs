using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Cli;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet apply</c>: makes the cluster what files say.</summary>
internal static class ApplyCommand
{
    private const string Path = "/v1/apply";
    private static readonly string[] Endings = [".yaml", ".yml", ".json"];

    public static Command Create(Shell shell)
    {
        var files = new Option<string[]>("--file", "-f")
        {
            Description = "File, folder of .yaml, .yml and .json files (without its subfolders), or - for standard " +
            "input; any number",
            HelpName = "FILE",
            Required = true
        };
        var dry = new Option<bool>("--dry-run")
        {
            Description = "Show what would be done, and do nothing; ends with 3 if there is something to do"
        };
        var prune = new Option<bool>("--prune")
        {
            Description = "Remove what an earlier apply of files with the same 'name:' made, and these do not have"
        };
        var revision = new Option<long?>("--revision")
        {
            Description = "Only if nothing that would be changed has been changed since: " +
            "the revision that --dry-run named",
            HelpName = "N"
        };
        var command = new CliCommand(
            "apply", "Make networks, services and floating VIPs what files say; what already is so stays untouched",
            "apply --dry-run -f cluster.yaml", "apply -f cluster.yaml", "apply --prune -f cluster.d", "apply -f -")
        {
            files, dry, prune, revision,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var sections = FileSection.All(parsed.RootCommandResult.Command);
            var described = new ClusterFile(sections);
            foreach (var (file, text) in InputFiles.Read(parsed.GetValue(files)!, Endings))
                described.Read(file, text);
            Refuse(parsed, described.Problems);
            var skipped = new SkippedClusterFiles(parsed.GetValue(files)!, Endings, sections);
            foreach (var folder in skipped.Folders(described.Set))
                parsed.InvocationConfiguration.Error.WriteLine($"warning: subfolder {folder} is not read; to apply it, add -f {folder}");
            using var api = shell.Connect(parsed);
            var request = new ApplyRequest
            {
                Set = described.Set,
                Objects = [.. described.Objects.Select(item => item.Wanted)],
                Prune = parsed.GetValue(prune),
                DryRun = parsed.GetValue(dry),
                Revision = parsed.GetValue(revision),
            };
            if (request.Prune && !skipped.IsEmpty)
                request = await CheckRemovalsAsync(parsed, api, request, skipped, cancellation);
            var body = await SendAsync(api, request, cancellation);
            var report = ApiClient.Parse(body, OverlayNetJson.Default.ApplyReport);
            var problems = report.Problems.Select(problem => problem.Object is { } place
                ? new Problem(ClusterFile.PlaceOf(described.Objects[place], problem.Error), problem.Error.Message,
                    problem.Error.Remedy ?? "")
                : new Problem(new Place("--prune", 0, 0), problem.Error.Message, problem.Error.Remedy ?? "")).ToList();
            if (shell.WantsJson(parsed))
                Shell.WriteJson(parsed.InvocationConfiguration.Output, body);
            Refuse(parsed, problems);
            return shell.WantsJson(parsed) ? ExitCode(report, parsed.GetValue(dry)) : Write(parsed, report, parsed.GetValue(dry));
        });
        return command;
    }

    /// <summary>Asks for a dry run, and refuses if it removes what a file in a subfolder describes.</summary>
    /// <returns>The request, bound to the revision that was checked.</returns>
    private static async Task<ApplyRequest> CheckRemovalsAsync(ParseResult parsed, ApiClient api, ApplyRequest request,
        SkippedClusterFiles skipped, CancellationToken cancellation)
    {
        var plan = ApiClient.Parse(await SendAsync(api, request with { DryRun = true }, cancellation), OverlayNetJson.Default.ApplyReport);
        Refuse(parsed, [.. skipped.Conflicts(request.Set, plan.Changes)]);
        return request with { Revision = request.Revision ?? plan.Revision };
    }

    private static async Task<byte[]> SendAsync(ApiClient api, ApplyRequest request, CancellationToken cancellation)
    {
        try
        {
            return await api.Patiently().PostAsync(Path, request, OverlayNetJson.Default.ApplyRequest, cancellation);
        }
        catch (CommandFailure failure) when (failure.IsUnknownRoute)
        {
            throw new CommandFailure(ExitCodes.Failed, "the daemon is of an earlier release, which knows no files",
                "upgrade it; 'overlaynet version' says which it is");
        }
    }

    private static void Refuse(ParseResult parsed, IReadOnlyList<Problem> problems)
    {
        if (problems.Count == 0)
            return;
        foreach (var problem in problems)
            parsed.InvocationConfiguration.Error.WriteLine(
                problem.Place.Line == 0 ? $"{problem.Place.File}: {problem.Message}; {problem.Remedy}" : problem.ToString());
        throw new CommandFailure(ExitCodes.BadInput, $"nothing was " +
            $"changed: {Text.Number(problems.Count)} {(problems.Count == 1 ? "mistake" : "mistakes")}",
            "mend what is listed above, and try again");
    }

    private static int Write(ParseResult parsed, ApplyReport report, bool isDry)
    {
        var output = parsed.InvocationConfiguration.Output;
        foreach (var change in isDry ? report.Changes : report.Changes.Where(change => change.Done))
            Difference.Write(output, change);
        foreach (var left in report.Left)
            output.WriteLine($"  {left} is no longer in the files; --prune removes it");
        if (report.Stopped is { } stopped)
        {
            var open = report.Changes.Where(change => !change.Done).Select(change => $"{change.Kind} {change.Name}");
            throw new CommandFailure(ExitCodes.Failed, $"{stopped.Message}. Not done: {string.Join(", ", open)}",
                $"{stopped.Remedy}; the same command does the rest");
        }
        var same = report.Unchanged == 0 ? "" : $"; {Text.Number(report.Unchanged)} as described already";
        output.WriteLine(!isDry ? $"{Difference.Count(report.Changes, "made", "changed", "removed")}{same}"
            : report.Changes.Count == 0 ? $"nothing to do{same}"
            : $"{Difference.Count(report.Changes, "to make", "to change", "to remove")}{same}. Exactly this is done with " +
                $"--revision {Text.Number(report.Revision)}");
        return ExitCode(report, isDry);
    }

    private static int ExitCode(ApplyReport report, bool isDry) =>
        report.Stopped is not null ? ExitCodes.Failed : isDry && report.Changes.Count > 0 ? ExitCodes.Differs : ExitCodes.Ok;
}
