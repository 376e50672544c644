using System.CommandLine;
using System.Globalization;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet events</c>: what happened, kept across restarts of the daemon.</summary>
internal static class EventsCommand
{
    public static Command Create(Shell shell)
    {
        var since = Inputs.Text("--since",
            "Show only events after this sequence number, or from this long ago (with a unit: 30s, 10m, 2h, 1d). Default: all stored " +
                "events.", "SEQ|DURATION");
        since.Validators.Add(result =>
        {
            if (result.Tokens is [var token] && !IsSequence(token.Value) && Durations.Parse(token.Value, null) is not { Ticks: >= 0 })
                result.AddError(Inputs.Complaint($"--since '{token.Value}' is neither a sequence number nor a duration",
                    "give a number such as 120, or a duration such as 30s, 10m, 2h or 1d"));
        });
        var follow = new Option<bool>("--follow", "-f") { Description = "Keep running and print new events as they occur." };
        var cluster = new Option<bool>("--cluster",
            "-c")
        { Description = "Also show the managers' events, which record every change to the cluster, merged by time." };
        var command = new CliCommand("events", "Show the event log of this node or the cluster.", "events --since 10m",
            "events --cluster --follow", "events --follow --json") { since, follow, cluster };
        command.Validators.Add(result =>
        {
            if (result.GetValue(cluster) && result.GetValue(since) is { } number && IsSequence(number))
                result.AddError(
                    Inputs.Complaint(
                        $"--since '{number}' is a per-node sequence number and cannot be used with --cluster",
                        "with --cluster give a duration such as 10m"));
        });
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            var operation = DaemonApi.Events.With(("since", parsed.GetValue(since)), ("follow", parsed.GetValue(follow) ? "true" : null),
                ("cluster", parsed.GetValue(cluster) ? "true" : null));
            await foreach (var line in api.LinesAsync(operation, cancellation))
            {
                // JSON stays one object a line: a stream has no end to wait for.
                output.WriteLine(shell.WantsJson(parsed) ? line : Printable.Line(Format(line)));
                await output.FlushAsync(cancellation);
            }
        });
        return command;
    }

    private static string Format(string line)
    {
        var item = JsonSerializer.Deserialize(line, OverlayNetJson.Default.ClusterEvent)!;
        var message = item.Message.Length > 0 ? $": {item.Message}" : "";
        return string.Create(CultureInfo.InvariantCulture,
            $"{item.Time.ToLocalTime():yyyy-MM-dd HH:mm:ss.fff} #{item.Sequence} {item.Node} {item.Kind} {item.Action} {item.Object}{message}");
    }

    private static bool IsSequence(string text) => text.Length > 0 && text.All(char.IsAsciiDigit);
}
