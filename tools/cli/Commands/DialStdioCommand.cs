using System.CommandLine;
using System.Net.Sockets;
using System.Text;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;
using static OverlayNet.Tools.Api.DialStdio;

namespace OverlayNet.Tools.Commands;

/// <summary>The node's end of <c>--host ssh://</c>: joins its standard streams to the daemon's socket.</summary>
internal static class DialStdioCommand
{
    public static Command Create(Shell shell)
    {
        var command = new CliCommand(Name, "Connect standard input and output to the daemon's socket, for --host.", Name) { Hidden = true };
        command.SetAction(async (parsed, cancellation) =>
        {
            var path = parsed.GetValue(shell.Socket)!;
            using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
            try
            {
                await socket.ConnectAsync(new UnixDomainSocketEndPoint(path), cancellation);
            }
            catch (SocketException e)
            {
                parsed.InvocationConfiguration.Error.WriteLine($"{path}: {ApiClient.Reason(e)}");
                return e.SocketErrorCode != SocketError.AccessDenied ? DaemonDown
                    : Environment.IsPrivilegedProcess ? Denied
                    : await RunWithSudoAsync(path, cancellation);
            }
            await using var daemon = new NetworkStream(socket);
            var (input, output) = (Console.OpenStandardInput(), Console.OpenStandardOutput());
            await output.WriteAsync(Encoding.ASCII.GetBytes(Greeting), cancellation);
            await Task.WhenAny(input.CopyToAsync(daemon, cancellation), daemon.CopyToAsync(output, cancellation));
            return ExitCodes.Ok;
        });
        return command;
    }

    private static async Task<int> RunWithSudoAsync(string path, CancellationToken cancellation)
    {
        string[] socket = path == Shell.DefaultSocket ? [] : ["--socket", path];
        using var sudo = UserPrograms.Start(["sudo", "-n", Environment.ProcessPath!, Name, .. socket], pipes: false);
        await sudo.WaitForExitAsync(cancellation);
        return sudo.ExitCode is ExitCodes.Ok or DaemonDown ? sudo.ExitCode : Denied;
    }
}
