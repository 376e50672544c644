using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Tools.Deployment;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet endpoint drain</c>: returns when nothing is sent to the endpoint any more and nothing is left on it.</summary>
internal static class DrainCommand
{
    public static CliCommand Create(Shell shell, Option<string?> network)
    {
        var references = Objects.References("ENDPOINT", "endpoint", EndpointCommands.ListPath, shell);
        var detach = new Option<bool>("--detach", "-d")
        {
            Description = "Return immediately instead of waiting for open connections to end.",
        };
        var command = new CliCommand(
            "drain",
            "Stop sending new connections to endpoints, and wait until their open connections end or the service's drain timeout expires.",
            "endpoint drain web1", "endpoint drain --detach web1 web2") { network, detach, references };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var names = await Objects.LookAtAllAsync(
                parsed, parsed.GetValue(references)!, EndpointCommands.May(api, parsed, network, cancellation));
            // All at once: that two containers stop together must not take twice the time.
            foreach (var reference in names)
            {
                await api.PatchAsync(
                    Objects.PathOf(EndpointCommands.ListPath, reference, parsed, network),
                    new EndpointUpdateRequest { State = EndpointState.Draining },
                    OverlayNetJson.Default.EndpointUpdateRequest, cancellation);
            }
            await Objects.FinishAsync(parsed, names,
                reference => parsed.GetValue(detach)
                    ? Task.CompletedTask
                    : Drains.WaitAsync(api, reference, parsed.GetValue(network), parsed.InvocationConfiguration.Error, cancellation));
        });
        return command;
    }
}
