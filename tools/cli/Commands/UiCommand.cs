using System.CommandLine;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet ui</c>: starts the page's server, which is part of the daemon's program, and says where it is.</summary>
internal static class UiCommand
{
    public static Command Create(Shell shell)
    {
        var listen = Inputs.Text("--listen",
            "Address and port for the web UI. Addresses other than loopback are served over HTTPS. Default: a free port on 127.0.0.1.",
            "HOST:PORT");
        var certificate = Inputs.Text("--certificate",
            "PEM file with the TLS certificate and its private key. Default: a self-signed certificate, or plain HTTP on loopback.",
            "FILE");
        var publicUrl = Inputs.Text("--public-url",
            "HTTPS URL at which a reverse proxy serves the web UI. Requires --listen. Default: browsers connect directly.", "URL");
        var changes = new Option<bool>("--allow-changes")
        {
            Description = "Allow changes from the web UI: draining, activating, setting weights and moving floating VIPs.",
        };
        var command = new CliCommand("ui",
            "Start the web UI and print its URL.", "ui", "ui --allow-changes") { listen, certificate, publicUrl, changes };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            // Whatever is wrong with the daemon or the membership is said here, not in the browser.
            await api.SendAsync(NetworksApi.List, cancellation);
            var options = new UiOptions(parsed.GetValue(shell.Socket)!, Environment.ProcessPath!, parsed.GetValue(listen),
                parsed.GetValue(certificate), parsed.GetValue(changes), parsed.GetValue(publicUrl));
            using var server = Launcher.Start(ConfigCommand.FindDaemon(),
                ["ui", JsonSerializer.Serialize(options, UiJson.Default.UiOptions)]);
            var (output, isFirst) = (parsed.InvocationConfiguration.Output, true);
            while (await server.StandardOutput.ReadLineAsync(cancellation) is { } line)
            {
                var isAddress = line.StartsWith("http", StringComparison.Ordinal);
                output.WriteLine(!isAddress ? line
                    : isFirst ? $"Open this single-use URL in a browser. Press Ctrl-C to stop the web UI.\n  {line}"
                    : $"The previous URL has been used. To open the web UI in another browser, use:\n  {line}");
                if (isAddress && isFirst)
                    OpenBrowser(line);
                isFirst &= !isAddress;
            }
            var complaint = (await server.StandardError.ReadToEndAsync(cancellation)).Trim().Split(": ", 2)[^1];
            await server.WaitForExitAsync(cancellation);
            throw new CommandFailure(server.ExitCode == ExitCodes.BadInput ? ExitCodes.BadInput : ExitCodes.Failed,
                Text.Or(complaint, "the web UI server exited unexpectedly"), "see 'overlaynet ui --help'");
        });
        return command;
    }

    /// <summary>Where somebody sits at a screen, and as that person: browsers refuse to run as root.</summary>
    private static void OpenBrowser(string address)
    {
        if (Console.IsOutputRedirected || !Tool.XdgOpen.IsInstalled
            || Environment.GetEnvironmentVariable("DISPLAY") + Environment.GetEnvironmentVariable("WAYLAND_DISPLAY") == "")
            return;
        string[] asUser = Environment.GetEnvironmentVariable("SUDO_USER") is { Length: > 0 } user
            ? [Tool.Runuser.Locate(), "-u", user, "--"]
            : [];
        Launcher.StartUserProgram(Tool.Shell.Locate(),
            ["-c", "exec \"$@\" </dev/null >/dev/null 2>&1", "sh", Tool.Setsid.Locate(), .. asUser, Tool.XdgOpen.Locate(),
                address]).Dispose();
    }
}
