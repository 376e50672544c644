using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Deployment;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet endpoint drain</c>: returns when nothing is sent to the endpoint any more and nothing is left on it.</summary>
internal static class DrainCommand
{
    public static CliCommand Create(Shell shell, Option<string?> network)
    {
        var references = Objects.References("ENDPOINT", "endpoint", EndpointsApi.List, shell);
        var detach = new Option<bool>("--detach", "-d")
        {
            Description = "Return immediately instead of waiting for open connections to end.",
        };
        var local = LocalContainers.Option();
        var command = new CliCommand(
            "drain",
            "Stop sending new connections to endpoints, and wait until their open connections end or the service's drain timeout expires.",
            "endpoint drain web1", "endpoint drain --detach web1 web2", "endpoint drain --local shop-app-1")
        { network, detach, local, references };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var (isLocal, onNetwork) = (parsed.GetValue(local), parsed.GetValue(network));
            var names = await Objects.LookAtAllAsync(parsed,
                await LocalContainers.ReferencesAsync(api, parsed.GetValue(references)!, isLocal, onNetwork, cancellation),
                EndpointCommands.May(api, parsed, network, cancellation));
            var shadowed = isLocal || shell.IsForPeer(parsed)
                ? []
                : await LocalContainers.ShadowedAsync(api, names, onNetwork, cancellation);
            foreach (var name in shadowed)
                parsed.InvocationConfiguration.Error.WriteLine($"overlaynet: endpoint {name} is on another node; for this node's " +
                    $"container of that name, activate the endpoint again and run 'overlaynet endpoint drain --local {name}'");
            // All at once: that two containers stop together must not take twice the time.
            foreach (var reference in names)
            {
                await api.SendAsync(EndpointsApi.Update.For(reference, parsed, network),
                    new EndpointUpdateRequest { State = EndpointState.Draining }, cancellation);
            }
            await Objects.FinishAsync(parsed, names,
                reference => parsed.GetValue(detach)
                    ? Task.CompletedTask
                    : Drains.WaitAsync(api, reference, onNetwork, parsed.InvocationConfiguration.Error, cancellation));
        });
        return command;
    }
}
