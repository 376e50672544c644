using System.CommandLine;
using System.Diagnostics;
using OverlayNet.Tools.Cli;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet config check</c>: whether the daemon would take a configuration file. The daemon's own program says so, and
/// starts nothing.</summary>
internal static class ConfigCommand
{
    private const string Daemon = "overlaynetd", DefaultFile = "/etc/overlaynet/overlaynetd.yaml";

    public static Command Create()
    {
        var file = new Argument<string>("FILE")
        {
            Description = $"Configuration file; default: {DefaultFile}",
            DefaultValueFactory = _ => DefaultFile,
        };
        var check = new CliCommand("check", "Say whether the daemon would take a configuration file, without starting it", "config check",
            "config check /etc/overlaynet/overlaynetd.yaml") { file };
        check.SetAction(parsed =>
        {
            using var process = Process.Start(
                new ProcessStartInfo(FindDaemon(), ["check", Path.GetFullPath(parsed.GetValue(file)!)])
                {
                    RedirectStandardOutput = true,
                    RedirectStandardError = true
                })!;
            var complaint = process.StandardError.ReadToEnd().Trim();
            parsed.InvocationConfiguration.Output.Write(process.StandardOutput.ReadToEnd());
            process.WaitForExit();
            return process.ExitCode == ExitCodes.Ok ? ExitCodes.Ok
                : throw new CommandFailure(process.ExitCode, complaint.StartsWith(Daemon + ": ", StringComparison.Ordinal)
                    ? complaint[(Daemon.Length + 2)..]
                    : complaint, $"mend the file and check it again; the settings: {Daemon} --help");
        });
        return new CliCommand("config", "The daemon's configuration file", "config check") { check };
    }

    /// <summary>Beside this program, as packages and builds have it, or in PATH.</summary>
    public static string FindDaemon() =>
        new[] { Path.GetDirectoryName(Environment.ProcessPath), "/usr/sbin" }.Concat(
            (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':'))
            .Where(directory => directory is { Length: > 0 }).Select(directory => Path.Combine(directory!, Daemon))
            .FirstOrDefault(File.Exists)
        ?? throw new CommandFailure(ExitCodes.Failed, $"{Daemon} is not installed here, and this command needs it",
            $"run this where {Daemon} is");
}
