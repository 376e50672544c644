using System.CommandLine;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet probe-agent</c>: this node's part in another node's probe (daemon/Host/RemoteDiagnosis/ProbeAgents.cs).</summary>
internal static class ProbeAgentCommand
{
    public static Command Create(Shell shell)
    {
        var state = StatusCommand.StateOption();
        var command = new CliCommand("probe-agent", "Send and watch probe packets for another node. The daemon runs this command.")
        { state };
        command.Hidden = true;
        command.SetAction(async (parsed, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            var request = Parse(Console.ReadLine()) ?? throw new CommandFailure(ExitCodes.BadInput,
                "standard input does not have a probe request", "run 'overlaynet doctor' or 'overlaynet trace' instead");
            using var node = await NodeView.OpenAsync(parsed.GetValue(shell.Socket)!, parsed.GetValue(state)!, cancellation)
                ?? throw new CommandFailure(ExitCodes.Failed, "this node is not a member of a cluster", "join a cluster first");
            using var observer = request.Watch is { } watch ? new ProbeObserver(node, watch) : null;
            output.WriteLine("watching");
            output.Flush();
            if (Console.ReadLine() is null)
                return ExitCodes.Ok;
            var outcomes = ProbeSender.SendAll(node.Host, request.Send);
            var report = (observer?.Finish() ?? new ProbeReport([], [], [])) with { Outcomes = outcomes };
            output.WriteLine(JsonSerializer.Serialize(report, ProbeJson.Default.ProbeReport));
            output.Flush();
            return ExitCodes.Ok;
        });
        return command;
    }

    private static ProbeRequest? Parse(string? line)
    {
        try
        {
            return JsonSerializer.Deserialize(line ?? "", ProbeJson.Default.ProbeRequest);
        }
        catch (JsonException)
        {
            return null;
        }
    }
}
