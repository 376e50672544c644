using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet detach</c>.</summary>
internal static class DetachCommand
{
    public static Command Create(Shell shell)
    {
        var network = Objects.ReferenceOption("--network",
            "Network to detach from. Required unless ENDPOINT is given.", NetworksApi.List, shell);
        var netns = AttachCommand.NamespaceOption(
            "Network namespace to detach: a name in /run/netns, or a path. Required unless ENDPOINT is given.");
        var endpoint = new Argument<string?>("ENDPOINT")
        {
            Description = "Name or ID of the endpoint to detach. Required unless --network and --netns are given.",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var command = new CliCommand("detach",
            "Detach a network namespace on this node from an overlay network.", "detach --network app --netns web1",
            "detach web1") { network, netns, endpoint };
        command.Validators.Add(result =>
        {
            var byPlace = result.GetResult(network) is not null && result.GetResult(netns) is not null;
            var partly = result.GetResult(network) is not null || result.GetResult(netns) is not null;
            var byName = result.GetResult(endpoint) is { Tokens.Count: > 0 };
            if (byName == byPlace || (byName && partly))
                result.AddError(
                    Inputs.Complaint(
                        "the endpoint to detach is missing, incomplete or given in two ways",
                        "give either --network and --netns, or the name or ID of the endpoint"));
        });
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            await api.SendAsync(DaemonApi.Detach, new DetachRequest
            {
                Network = parsed.GetValue(network),
                Netns = parsed.GetValue(netns) is { } given ? AttachCommand.PathOf(given) : null,
                Endpoint = parsed.GetValue(endpoint),
            }, cancellation);
            parsed.InvocationConfiguration.Output.WriteLine(parsed.GetValue(endpoint) ?? parsed.GetValue(netns));
        });
        return command;
    }
}
