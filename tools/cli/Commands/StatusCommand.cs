using System.CommandLine;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Offline;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet status</c>: this node and what it knows of the others, also when its daemon is dead.</summary>
internal static class StatusCommand
{
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(10);

    public static Command Create(Shell shell)
    {
        var state = StateOption();
        var probe = Inputs.Word("--probe",
            "Only check whether the daemon is alive (healthz) or this node is ready (readyz). Default: show the whole status.",
            "healthz", "readyz");
        var command = new CliCommand("status",
            "Show this node's status and the cluster's health. Exits with code 1 if a part of this node has failed. If the daemon is " +
                "down, reads the kernel and the state directory instead and exits with code 1.",
            "status", "status --json", "status --probe healthz", "status --state /var/lib/overlaynet") { state, probe };
        command.SetAction(async (parsed, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            using var api = shell.Connect(parsed, parsed.GetValue(probe) is null ? null : ProbeTimeout);
            if (parsed.GetValue(probe)?.ToLowerInvariant() is { } route)
            {
                return parsed.GetResult(state) is { Implicit: false }
                    ? throw new CommandFailure(ExitCodes.BadInput,
                        $"--state '{parsed.GetValue(state)}': --probe does not read the state directory", "leave out --state or --probe")
                    : WriteProbe(output, await api.SendAsync(route == "healthz" ? DaemonApi.Alive : DaemonApi.Ready, cancellation),
                        shell.WantsJson(parsed));
            }
            byte[] body;
            var code = ExitCodes.Ok;
            try
            {
                body = await api.SendAsync(DaemonApi.Status, cancellation);
            }
            catch (DaemonUnreachable failure) when (!failure.IsRemote)
            {
                body = JsonSerializer.SerializeToUtf8Bytes(KernelAndDisk.Look(parsed.GetValue(state)!).ToStatus(failure.Message),
                    OverlayNetJson.Default.StatusReport);
                code = ExitCodes.Failed;
            }
            var status = ApiClient.Parse(body, OverlayNetJson.Default.StatusReport);
            if (shell.WantsJson(parsed))
                Shell.WriteJson(output, body);
            else
                StatusView.Write(output, status);
            return status.Parts.Any(part => part.HasFailed()) ? ExitCodes.Failed : code;
        });
        return command;
    }

    public static Option<string> StateOption() => new("--state")
    {
        Description = $"State directory of the daemon, read when the daemon does not respond. Default: ${KernelAndDisk.StateVariable} if " +
            $"set, otherwise {KernelAndDisk.DefaultState}.",
        HelpName = "DIR",
        DefaultValueFactory = _ => Environment.GetEnvironmentVariable(KernelAndDisk.StateVariable) is { Length: > 0 } path
            ? path
            : KernelAndDisk.DefaultState,
    };

    private static int WriteProbe(TextWriter output, byte[] body, bool json)
    {
        if (json)
            Shell.WriteJson(output, body);
        else
            output.WriteLine(ApiClient.Parse(body, OverlayNetJson.Default.ProbeAnswer).Status);
        return ExitCodes.Ok;
    }
}
