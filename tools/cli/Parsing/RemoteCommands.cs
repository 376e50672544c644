using System.CommandLine;
using System.CommandLine.Parsing;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Parsing;

/// <summary>Refuses, for a remote node, the commands that would use this host's kernel or files in place of the node's.</summary>
internal static class RemoteCommands
{
    /// <exception cref="CommandFailure">The command must run on the node itself.</exception>
    public static void Check(ParseResult parsed, SshHost host)
    {
        var command = ParseComplaint.PathOf(parsed.CommandResult.Command);
        if (Obstacle(parsed.CommandResult, command.Split(' ')[1..]) is { } obstacle)
            throw new CommandFailure(ExitCodes.BadInput, $"'{command}' cannot run through {host.Url}: {obstacle}",
                $"run it on the node: ssh {string.Join(' ', host.Destination)} {(host.User == "root" ? "" : "sudo ")}{command} ...; " +
                    $"to run it on this host, leave out --host and unset {HostOption.Variable}");
    }

    // A new top-level command is refused until it is listed here.
    private static string? Obstacle(CommandResult result, string[] words) => words switch
    {
        _ when Given(result, "--state") is not null => "--state names a directory on the node",
        _ when Given(result, "--netns") is not null => "--netns names a network namespace on the node",
        ["backup"] when Given(result, "--output") is not null => "--output names a file on the node",
        ["restore"] => "FILE names a file on the node",
        ["config", "check"] when !result.Children.Any(child => child is ArgumentResult { Tokens.Count: > 0 }) =>
            "without FILE, the command reads the node's configuration file",
        ["firewall", "show"] when Given(result, "--format") is "nft" => "--format nft reads the node's ruleset",
        ["service", "rollout"] => "the program that replaces the containers must run on the node",
        ["import", "keepalived"] => "the command reads the node's host name and ruleset",
        ["capture"] when Given(result, "--read") is not null => null,
        [] or ["init" or "join" or "leave" or "token" or "ca" or "node" or "network" or "service" or "detach" or "endpoint"
            or "floating-vip" or "tunnel" or "firewall" or "peer" or "apply" or "export" or "import" or "dns" or "status" or "events"
            or "backup" or "recover" or "converge" or "cluster" or "config" or "completion" or "version" or "manual"
            or "compose", ..] => null,
        _ => "the command needs direct access to the node's kernel or files",
    };

    private static string? Given(CommandResult result, string option) => result.Children.OfType<OptionResult>()
        .FirstOrDefault(given => given.Option.Name == option) is { Tokens: [.., var last] } ? last.Value : null;
}
