using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet version</c>, as most programs have it beside <c>--version</c>.</summary>
internal static class VersionCommand
{
    public static Command Create()
    {
        var command = new CliCommand("version",
            "Print the version of this command-line tool. 'overlaynet status' shows the daemon's version.", "version");
        command.SetAction(parsed => parsed.InvocationConfiguration.Output.WriteLine(Protocol.Release));
        return command;
    }
}
