using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet config check</c>: whether the daemon would take a configuration file. The daemon's own program says so, and
/// starts nothing. <c>config reload</c> makes the running daemon read its file again.</summary>
internal static class ConfigCommand
{
    private const string Daemon = "overlaynetd", DefaultFile = "/etc/overlaynet/overlaynetd.yaml";

    public static Command Create(Shell shell)
    {
        var file = new Argument<string>("FILE")
        {
            Description = $"Configuration file to check. Default: {DefaultFile}.",
            DefaultValueFactory = _ => DefaultFile,
        };
        var check = new CliCommand("check", "Validate a daemon configuration file without starting the daemon.", "config check",
            "config check /etc/overlaynet/overlaynetd.yaml") { file };
        check.SetAction(parsed =>
        {
            var path = Path.GetFullPath(parsed.GetValue(file)!);
            // For the daemon, these name the pipe from this program.
            var input = path is "/dev/stdin" or "/dev/fd/0" or "/proc/self/fd/0"
                ? TextFile.Read(TextFile.StandardInput, InputLimit.ConfigurationBytes)
                : "";
            var result = Launcher.Run(FindDaemon(), ["check", path], input: input);
            var complaint = result.Error.Trim();
            parsed.InvocationConfiguration.Output.Write(result.Output);
            return result.ExitCode == ExitCodes.Ok ? ExitCodes.Ok
                : throw new CommandFailure(result.ExitCode, complaint.StartsWith(Daemon + ": ", StringComparison.Ordinal)
                    ? complaint[(Daemon.Length + 2)..]
                    : complaint, $"correct the file and check it again; '{Daemon} --help' lists the settings");
        });
        return new CliCommand("config", "Check or reload the daemon's configuration file.", "config check", "config reload")
        {
            check, Reload(shell),
        };
    }

    private static CliCommand Reload(Shell shell)
    {
        var command = new CliCommand("reload",
            "Apply the configuration file to the running daemon, and list the settings that need a restart. An invalid file changes " +
                "nothing.", "config reload");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            byte[] body;
            try
            {
                body = await api.SendAsync(DaemonApi.Reload, cancellation);
            }
            catch (CommandFailure failure) when (failure.IsUnknownRoute)
            {
                throw new CommandFailure(ExitCodes.Failed, "the daemon is too old to reload its configuration",
                    "run 'systemctl restart overlaynetd'");
            }
            var output = parsed.InvocationConfiguration.Output;
            if (shell.WantsJson(parsed))
                Shell.WriteJson(output, body);
            else
                output.WriteLine(string.Join('\n', ApiClient.Parse(body, OverlayNetJson.Default.ReloadReport).Describe()));
        });
        return command;
    }

    /// <summary>Beside this program, as packages and builds have it, or in PATH.</summary>
    public static Tool FindDaemon() =>
        new[] { Path.GetDirectoryName(Environment.ProcessPath), "/usr/sbin" }.Concat(
            (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':'))
            .OfType<string>().Where(Path.IsPathRooted).Select(directory => Tool.Own(Path.Combine(directory, Daemon)))
            .FirstOrDefault(daemon => daemon.IsInstalled)
        ?? throw new CommandFailure(ExitCodes.Failed, $"this command needs {Daemon}, which is not installed on this host",
            $"run the command on a host where {Daemon} is installed");
}
