using System.CommandLine;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Netavark;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet netavark</c>: what podman 5 calls for networks of driver overlaynet. Errors are netavark's: {"error":
/// "..."}.</summary>
internal static class NetavarkCommand
{
    public static Command Create(Shell shell)
    {
        var command = new CliCommand("netavark", "Run as a netavark network plugin (called by Podman 5).", "netavark info");
        var info = new CliCommand("info", "Print the plugin version and the netavark API version.");
        info.SetAction(parsed => parsed.InvocationConfiguration.Output.WriteLine(
            new JsonObject
            {
                ["version"] = typeof(NetavarkCommand).Assembly.GetName().Version!.ToString(3),
                ["api_version"] = NetavarkPlugin.ApiVersion
            }.ToJsonString()));
        command.Subcommands.Add(info);
        command.Subcommands.Add(Verb(shell, "create",
            "Validate and complete a Podman network definition, read as JSON from standard input.", withNetns: false,
            async (api, input, _, cancellation) =>
            {
                var reference = NetavarkPlugin.NetworkOf(input);
                var network = await api.GetAsync($"/v1/networks/{Uri.EscapeDataString(reference)}", OverlayNetJson.Default.Network,
                    cancellation);
                return NetavarkPlugin.Create(input, network);
            }));
        command.Subcommands.Add(
            Verb(shell, "setup",
                "Attach a Podman container, described by JSON on standard input.",
                withNetns: true, async (api, input, netns, cancellation) =>
            {
                var attached = ApiClient.Parse(
                    await api.PostAsync("/v1/attach", NetavarkPlugin.Attach(input, netns), OverlayNetJson.Default.AttachRequest,
                        cancellation),
                    OverlayNetJson.Default.AttachResponse);
                return NetavarkPlugin.Status(attached);
            }));
        command.Subcommands.Add(Verb(shell, "teardown", "Detach a Podman container, described by JSON on standard input.", withNetns: true,
            async (api, input, netns, cancellation) =>
            {
                try
                {
                    await api.PostAsync("/v1/detach",
                        new DetachRequest { Network = NetavarkPlugin.Attach(input, netns).Network, Netns = netns },
                        OverlayNetJson.Default.DetachRequest, cancellation);
                }
                catch (CommandFailure e) when (e.ExitCode == ExitCodes.BadInput)
                {
                    // Not attached any more: the reaper, or a teardown before this one.
                }
                return null;
            }));
        return command;
    }

    private static CliCommand Verb(Shell shell, string name, string description, bool withNetns,
        Func<ApiClient, JsonObject, string, CancellationToken, Task<JsonObject?>> act)
    {
        var netns = new Argument<string>("NETNS") { Description = "Path of the container's network namespace." };
        var command = new CliCommand(name, description);
        if (withNetns)
            command.Arguments.Add(netns);
        command.SetAction(async (parsed, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            try
            {
                var input = NetavarkPlugin.Parse(await Console.In.ReadToEndAsync(cancellation));
                using var api = shell.Connect(parsed);
                if (await act(api, input, withNetns ? parsed.GetValue(netns)! : "", cancellation) is { } answer)
                    output.WriteLine(answer.ToJsonString());
                return ExitCodes.Ok;
            }
            catch (Exception e) when (e is CommandFailure or DaemonUnreachable)
            {
                var remedy = e is CommandFailure { Remedy: { Length: > 0 } what } ? $"; {what}" : "";
                output.WriteLine(new JsonObject { ["error"] = $"overlaynet: {e.Message}{remedy}" }.ToJsonString());
                return ExitCodes.Failed;
            }
        });
        return command;
    }
}
