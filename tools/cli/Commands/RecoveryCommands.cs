using System.CommandLine;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet backup</c>, <c>restore</c>, <c>recover</c> and <c>converge</c>: each says what it did, step by step.</summary>
internal static class RecoveryCommands
{
    public static Command Backup(Shell shell)
    {
        var file = new Option<string>("--output", "-o")
        {
            Description = "File to write the backup to. Default: a new file beside the automatic backups in the manager's state directory.",
            HelpName = "FILE",
        };
        var command = new CliCommand("backup",
            "Back up the cluster state to a file and verify the backup. Works even without a quorum of managers.",
            "backup", "backup --output /root/registry.backup") { file };
        shell.Action(command, async (parsed, api, cancellation) =>
            Print(shell, parsed, await api.WithLongTimeout()
                .SendAsync(DaemonApi.Backup.With(("file", parsed.GetValue(file) is { } path ? PathForDaemon(path) : null)), cancellation)));
        return command;
    }

    public static Command Restore(Shell shell)
    {
        var file = new Argument<string>("FILE") { Description = "Backup file written by 'overlaynet backup'." };
        var force = new Option<bool>("--force", "-f")
        {
            Description = "Restore even if the cluster is working. --dry-run lists the changes that would be lost."
        };
        var dryRun = new Option<bool>("--dry-run") { Description = "List what the restore would change, and change nothing." };
        var keepNewer = new Option<bool>("--keep-newer")
        {
            Description = "Keep what this node knows if that is newer than the backup, and take only the CA and the tokens from the " +
                "backup. Use it when the managers have lost their data.",
        };
        var address = Inputs.Address("--address",
            "When restoring on a host outside the cluster: the IP address that other nodes use to reach it. Default: the address of the " +
                "node with the same name in the backup.");
        var name = Inputs.Text("--name",
            "When restoring on a host outside the cluster: its node name (a single DNS label). Default: the host name.", "NAME");
        var command = new CliCommand("restore",
            "Restore the cluster state from a backup. A host outside the cluster becomes the first manager of the restored cluster.",
            "restore --dry-run registry.backup", "restore registry.backup", "restore --name node1 --address 192.0.2.1 registry.backup")
        {
            file, force, dryRun, keepNewer, address, name,
        };
        shell.Action(command, async (parsed, api, cancellation) =>
            Print(shell, parsed, await api.WithLongTimeout().SendAsync(DaemonApi.Restore, new RestoreRequest
            {
                File = PathForDaemon(parsed.GetValue(file)!),
                Force = parsed.GetValue(force),
                DryRun = parsed.GetValue(dryRun),
                KeepNewer = parsed.GetValue(keepNewer),
                Address = parsed.GetValue(address) is { } given ? IPAddress.Parse(given) : null,
                NodeName = parsed.GetValue(name),
            }, cancellation), parsed.GetValue(dryRun)));
        return command;
    }

    public static Command Recover(Shell shell)
    {
        var destroyed = new Option<string[]>("--destroyed")
        {
            Description = $"Confirm that this manager is permanently lost. Required for each unreachable manager. {HelpText.Repeatable}",
            HelpName = "NODE",
            AllowMultipleArgumentsPerToken = true,
        };
        var command = new CliCommand("recover",
            "Rebuild the cluster from this manager after a majority of the managers is permanently lost.",
            "recover", "recover --destroyed node2 node3") { destroyed };
        shell.Action(command, async (parsed, api, cancellation) =>
            Print(shell, parsed, await api.WithLongTimeout()
                .SendAsync(DaemonApi.Recover, new RecoverRequest { Destroyed = parsed.GetValue(destroyed) ?? [] }, cancellation)));
        return command;
    }

    public static Command Converge(Shell shell)
    {
        var keep = new Option<bool>("--keep") { Description = "Keep the managers' cluster state. The other nodes save their copies." };
        var take = Inputs.Text("--take",
            "Replace the managers' cluster state with this node's copy. A backup is saved first. Required unless --keep is given.", "NODE");
        var dryRun = new Option<bool>("--dry-run") { Description = "List what the choice would change, and change nothing." };
        var command = new CliCommand("converge",
            "Choose between the managers' cluster state and a node's copy, when 'overlaynet status' says that they have diverged.",
            "converge --take node2 --dry-run", "converge --take node2", "converge --keep") { keep, take, dryRun };
        shell.Action(command, async (parsed, api, cancellation) =>
            Print(shell, parsed, await api.WithLongTimeout().SendAsync(DaemonApi.Converge,
                new ConvergeRequest { Keep = parsed.GetValue(keep), Take = parsed.GetValue(take), DryRun = parsed.GetValue(dryRun) },
                cancellation), parsed.GetValue(dryRun)));
        return command;
    }

    /// <summary>The daemon opens the file, and would take these paths for its own standard streams.</summary>
    private static string PathForDaemon(string path) =>
        path is "" or "-" || Path.GetFullPath(path).Split('/') is [_, "dev", "stdin" or "stdout" or "stderr" or "fd", ..]
            or [_, "proc", "self", ..]
            ? throw new CommandFailure(ExitCodes.BadInput,
                $"file '{path}': a backup must be a regular file, not standard input or output",
                "give the path of a file on this host, such as /root/registry.backup")
            : Path.GetFullPath(path);

    private static void Print(Shell shell, ParseResult parsed, byte[] body, bool isDryRun = false)
    {
        var output = parsed.InvocationConfiguration.Output;
        if (shell.WantsJson(parsed))
        {
            Shell.WriteJson(output, body);
            return;
        }
        var report = ApiClient.Parse(body, ManagersJson.Default.StepsReport);
        foreach (var (step, number) in report.Steps.Select((step, index) => (step, index + 1)))
            output.WriteLine($"{Text.Number(number)}. {step}");
        if (report.Changes is { } changes)
            output.WriteLine(changes.Count > 0 ? "Changes:" : "Changes: none. Running containers are kept.");
        foreach (var change in report.Changes ?? [])
            output.WriteLine($"- {change}");
        output.WriteLine(isDryRun ? "Dry run: nothing was changed."
            : $"Done. The cluster state is at generation {Text.Number(report.Incarnation)}, revision {Text.Number(report.Revision)}.");
    }
}
