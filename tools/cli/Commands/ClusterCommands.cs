using System.CommandLine;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet cluster</c>: what concerns the cluster as a whole.</summary>
internal static class ClusterCommands
{
    public static Command Create(Shell shell) => new CliCommand("cluster", "Manage the cluster as a whole.", "cluster downgrade --check")
    {
        Downgrade(shell),
        RenameDc(shell),
    };

    private static CliCommand RenameDc(Shell shell)
    {
        var from = Inputs.Text("--from", "Data centre to rename, if the nodes are in several. Default: the one given at init.", "NAME");
        var name = new Argument<string>("NAME") { Description = "New name of the data centre, one DNS label." };
        var command = new CliCommand("rename-dc",
            "Rename this cluster's data centre. DNS names and Consul queries with the old name stop working.", "cluster rename-dc dc2")
        {
            from, name,
        };
        shell.Action(command, async (parsed, api, cancellation) => shell.WriteId(parsed,
            await api.SendAsync(ClusterApi.RenameDc, new DcRenameRequest(parsed.GetValue(name)!, parsed.GetValue(from)), cancellation),
            OverlayNetJson.Default.ListNode, _ => parsed.GetValue(name)!));
        return command;
    }

    private static CliCommand Downgrade(Shell shell)
    {
        var check = new Option<bool>("--check")
        {
            Description = "List the features in use that an earlier release does not support. This option is required.",
        };
        var to = Inputs.Word("--to", "Release to check for. Default: every earlier release.", [.. EarlierReleases.All]);
        to.Description += ".";
        var command = new CliCommand("downgrade",
            "Check whether the cluster can be downgraded to an earlier release. Exits with code 1 if a feature in use prevents the " +
                "downgrade.", "cluster downgrade --check", $"cluster downgrade --check --to {EarlierReleases.All[^1]}") { check, to };
        command.Validators.Add(result =>
        {
            if (!result.GetValue(check))
                result.AddError(Inputs.Complaint("--check is missing: this command only checks whether a downgrade is possible",
                    "run 'overlaynet cluster downgrade --check', then install the older package on one node at a time"));
        });
        command.SetAction(async (parsed, cancellation) =>
        {
            using var api = shell.Connect(parsed);
            var body = await api.SendAsync(DaemonApi.Downgrade, cancellation);
            var report = ApiClient.Parse(body, DowngradeJson.Default.DowngradeReport);
            var release = parsed.GetValue(to);
            if (release is not null)
            {
                report = report.To(release);
                body = JsonSerializer.SerializeToUtf8Bytes(report, DowngradeJson.Default.DowngradeReport);
            }
            if (shell.WantsJson(parsed))
                Shell.WriteJson(parsed.InvocationConfiguration.Output, body);
            else
                Print(parsed.InvocationConfiguration.Output, report, release);
            return report.Obstacles.Count == 0 ? ExitCodes.Ok : ExitCodes.Failed;
        });
        return command;
    }

    private static void Print(TextWriter output, DowngradeReport report, string? release)
    {
        if (report.Obstacles.Count == 0)
        {
            var target = release is null ? $"the release before {report.Version}" : $"release {release}";
            output.WriteLine($"No feature blocks a downgrade: you can install {target}, one node at a time");
        }
        foreach (var obstacle in report.Obstacles)
        {
            output.WriteLine($"{obstacle.Capability}: this feature blocks the downgrade; used by {string.Join(", ", obstacle.UsedBy)}");
            output.WriteLine($"  remedy: {obstacle.Remedy}");
        }
        if (report.Obstacles.Count > 0 && EarlierReleases.All.FirstOrDefault(one => report.To(one).Obstacles.Count == 0) is { } oldest)
            output.WriteLine($"Release {oldest} supports all of these: 'overlaynet cluster downgrade --check --to {oldest}' succeeds.");
        foreach (var (node, runs) in report.EarlierNodes)
            output.WriteLine($"Node {node} runs release {runs}.");
    }
}
