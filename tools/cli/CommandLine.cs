using System.CommandLine;
using System.CommandLine.Help;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Commands;
using OverlayNet.Tools.Help;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools;

/// <summary>The program: parses, runs one command, and turns every failure into a message with a remedy and an exit code.</summary>
internal static class CommandLine
{
    public static async Task<int> RunAsync(string[] args, TextWriter output, TextWriter error, CancellationToken cancellation)
    {
        var root = Root();
        var parsed = SwitchValues.Parse(root, FirstWords.Understand(root, args), out var wrongSwitch);
        if (args.Length == 0)
        {
            await root.Parse("--help").InvokeAsync(new InvocationConfiguration { Output = error }, cancellation);
            return ExitCodes.BadInput;
        }
        // A shell that asks for suggestions has half a command, which is no mistake.
        var isQuestion = parsed.Action is HelpPage || args[0].StartsWith("[suggest", StringComparison.Ordinal);
        if (!isQuestion && (wrongSwitch ?? ParseComplaint.Of(parsed)) is { } complaint)
        {
            Complain(error, complaint.Message, complaint.Remedy);
            return ExitCodes.BadInput;
        }
        var configuration = new InvocationConfiguration
        {
            Output = output,
            Error = error,
            EnableDefaultExceptionHandler = false,
            // Ctrl-C ends the program as it ends any other; 'run' has handlers of its own.
            ProcessTerminationTimeout = null,
        };
        try
        {
            if (!isQuestion && root.Options.OfType<HostOption>().Single().RemoteIn(parsed) is { } remote)
                RemoteCommands.Check(parsed, remote);
            return await parsed.InvokeAsync(configuration, cancellation);
        }
        catch (CommandFailure failure)
        {
            Complain(error, failure.Message, failure.Remedy);
            return failure.ExitCode;
        }
        catch (InputException failure)
        {
            Complain(error, failure.Message, failure.Problem.Remedy);
            return ExitCodes.BadInput;
        }
        catch (DaemonUnreachable failure) when (failure.IsRemote)
        {
            Complain(error, failure.Message, "log in to that node and run 'overlaynet status', which works without the daemon");
            return ExitCodes.Failed;
        }
        catch (DaemonUnreachable failure)
        {
            Complain(error, failure.Message, failure.IsSilent
                ? "the daemon is running but is hung or overloaded: run 'overlaynet doctor', which works without the daemon, or run " +
                    "'systemctl restart overlaynetd', which keeps container connections open"
                : $"start overlaynetd, or give its socket path with --socket or {Shell.SocketVariable}; 'overlaynet status' works " +
                    "without the daemon");
            return ExitCodes.Failed;
        }
        catch (Exception e) when (MissingPart.Of(e) is { } missing)
        {
            Complain(error, missing.Message, missing.Remedy);
            return ExitCodes.Failed;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or KernelException)
        {
            Complain(error, e.Message, Environment.IsPrivilegedProcess ? null : "run the command as root");
            return ExitCodes.Failed;
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            var place = e.StackTrace?.Split('\n')[0].Trim();
            Complain(error, $"internal error (this should not happen): {e.Reason()}",
                "report this bug, and attach the archive from 'overlaynet bundle report.tar.gz' (details for developers: " +
                    $"{e.GetType().Name} {place})");
            return ExitCodes.Failed;
        }
    }

    internal static RootCommand Root()
    {
        var shell = new Shell();
        var root = new RootCommand(
            "Manage VXLAN overlay networks, DNS, load-balanced services and floating VIPs for containers on Linux hosts.")
        {
            shell.Socket,
            shell.Host,
            shell.Json,
            InitCommand.Create(shell),
            JoinCommand.Create(shell),
            LeaveCommand.Create(shell),
            TokenCommand.Create(shell),
            CatalogTokenCommand.Create(shell),
            PolicyCommands.Create(shell),
            EgressCommands.Create(shell),
            AuthorityCommand.Create(shell),
            shell.AcrossDataCentres(NodeCommands.Create(shell)),
            shell.AcrossDataCentres(NetworkCommands.Create(shell)),
            shell.AcrossDataCentres(ServiceCommands.Create(shell)),
            AttachCommand.Create(shell),
            DetachCommand.Create(shell),
            shell.AcrossDataCentres(EndpointCommands.Create(shell)),
            VipCommands.Create(shell),
            TunnelCommands.Create(shell),
            FirewallCommand.Create(shell),
            PeerCommands.Create(shell),
            ComposeCommands.Create(shell),
            ApplyCommand.Create(shell),
            ExportCommand.Create(shell),
            ImportCommand.Create(shell),
            RunCommand.Create(shell),
            DnsCommands.Create(shell),
            StatusCommand.Create(shell),
            EventsCommand.Create(shell),
            DoctorCommand.Create(shell),
            CniCommand.Create(shell),
            NetavarkCommand.Create(shell),
            CaptureCommand.Create(shell),
            TraceCommand.Create(shell),
            ProbeAgentCommand.Create(shell),
            DialStdioCommand.Create(shell),
            TopCommand.Create(shell),
            UiCommand.Create(shell),
            BundleCommand.Create(shell),
            RecoveryCommands.Backup(shell),
            RecoveryCommands.Restore(shell),
            RecoveryCommands.Recover(shell),
            RecoveryCommands.Converge(shell),
            ClusterCommands.Create(shell),
            CompletionCommand.Create(),
            ConfigCommand.Create(shell),
            VersionCommand.Create(),
            ManualCommand.Create(),
        };
        var help = root.Options.OfType<HelpOption>().Single();
        help.Action = new HelpPage();
        help.Description = "Show the command's help.";
        root.Options.OfType<VersionOption>().Single().Description = "Print the version of this command-line tool.";
        // Windows' spellings only clutter what shells offer.
        help.Aliases.Remove("/h");
        help.Aliases.Remove("/?");
        return root;
    }

    private static void Complain(TextWriter error, string message, string? remedy)
    {
        error.WriteLine($"overlaynet: {TokenText.Redact(message)}");
        if (remedy is { Length: > 0 })
            error.WriteLine($"remedy: {remedy}");
    }
}
