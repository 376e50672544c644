using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;
using OverlayNet.Tools.Run;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet run</c>: a command in an attached namespace of its own, gone with it.</summary>
internal static class RunCommand
{
    public static Command Create(Shell shell)
    {
        var options = new AttachOptions(shell);
        var program = new ProgramArgument("CMD")
        {
            Description = "Program to run and its arguments. Put -- before the program name.",
            Arity = ArgumentArity.OneOrMore,
        };
        var command = new CliCommand(
            "run", "Run a program in a temporary network namespace that is attached to an overlay network.",
            "run --network app -- curl -s http://web/", "run --network app --service web --name web4 -- python3 -m http.server 80")
        {
            program,
        };
        options.AddTo(command);
        command.SetAction(async (parsed, cancellation) =>
        {
            using var signals = new ForwardedSignals();
            ScratchNamespace.SweepStale();
            using var scratch = ScratchNamespace.Create();
            using var api = shell.Connect(parsed);
            var attached =
                await api.CallAsync(DaemonApi.Attach, options.Request(parsed, scratch.Path, writeResolvConf: true), cancellation);
            try
            {
                // 'ip netns exec' also mounts the namespace's resolv.conf, and becomes the command: its pid is the command's.
                return signals.RunToEnd(Tool.Ip, ["netns", "exec", scratch.Name, .. parsed.GetValue(program)!]);
            }
            finally
            {
                scratch.KillInside();
                await DetachAsync(api, attached.Endpoint.Id, parsed.InvocationConfiguration.Error);
            }
        });
        return command;
    }

    private static async Task DetachAsync(ApiClient api, string endpoint, TextWriter error)
    {
        try
        {
            await api.SendAsync(DaemonApi.Detach, new DetachRequest { Endpoint = endpoint }, CancellationToken.None);
        }
        catch (Exception e) when (e is CommandFailure or DaemonUnreachable)
        {
            // The namespace goes anyway, and the daemon withdraws an endpoint whose namespace is gone.
            error.WriteLine($"overlaynet: could not detach endpoint {endpoint}: {e.Message}");
        }
    }
}
