using System.CommandLine;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import;
using OverlayNet.Tools.Import.Compose;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;
using OverlayNet.Tools.Projects;
using OverlayNet.Tools.Run;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet compose</c>: runs a Docker Compose project on the cluster's hosts.</summary>
internal sealed class ComposeCommands(Shell shell)
{
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromMinutes(2);
    private readonly ComposeFlags _flags = new();

    private readonly Option<string[]> _files = Inputs.Texts("--file",
        "Compose file; later files override earlier ones. Default: the files that Compose reads in the current directory.", "FILE", "-f");

    public static Command Create(Shell shell) => new ComposeCommands(shell).Create();

    private CliCommand Create()
    {
        var command = new CliCommand("compose", "Deploy a Docker Compose project on the cluster's hosts.", "compose up", "compose ps",
            "compose down") { Up(), List(), Down() };
        // Compose takes these before the verb.
        foreach (var option in _flags.All.Prepend(_files))
        {
            option.Recursive = true;
            command.Options.Add(option);
        }
        return command;
    }

    private CliCommand Up()
    {
        var dry = new Option<bool>("--dry-run") { Description = "Check the hosts and print the plan, but change nothing." };
        var build = new Option<bool>("--build") { Description = "Build the project's images on this host, even if they exist." };
        var recreate = new Option<string[]>("--force-recreate")
        {
            HelpName = "SERVICE",
            Description = "Replace this service's containers even if they are up to date, as after a change to a mounted file. " +
                "Default: none. Repeatable.",
        };
        var timeout = new DurationOption("--timeout", new("0", "1d"),
            $"How long a new container may take to become healthy, unless its healthcheck allows more. Default: {Durations.Format(DefaultTimeout)}.");
        var command = new CliCommand("up", "Deploy or update a project, one container at a time. On failure, go back to the previous ones.",
            "compose up", "compose up --dry-run", "compose up --build -p shop -f compose.prod.yaml") { dry, build, recreate, timeout };
        Changes(command, async (parsed, api, project, cancellation) =>
        {
            var options = new UpOptions(parsed.GetValue(dry), parsed.GetValue(build), parsed.GetValue(recreate) ?? [],
                timeout.ValueIn(parsed) ?? DefaultTimeout, shell.Host.RemoteIn(parsed));
            using var up = new ProjectUp(api, project, FileSection.All(parsed.RootCommandResult.Command), options,
                parsed.InvocationConfiguration.Output, parsed.InvocationConfiguration.Error);
            await up.RunAsync(cancellation);
        });
        return command;
    }

    private CliCommand Down()
    {
        var volumes =
            new Option<bool>("--volumes", "-v") { Description = "Also remove the project's volumes, with their data, on all hosts." };
        var command = new CliCommand("down", "Remove a project's containers from all hosts, and its services and networks. Volumes stay.",
            "compose down", "compose down --volumes") { volumes };
        Changes(command, (parsed, api, project, cancellation) => ProjectDown.RunAsync(api, project, parsed.GetValue(volumes),
            shell.Host.RemoteIn(parsed), parsed.InvocationConfiguration.Output, parsed.InvocationConfiguration.Error, cancellation));
        return command;
    }

    private CliCommand List()
    {
        var command = new CliCommand("ps", "List a project's containers on all hosts.", "compose ps", "compose ps -p shop");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var (output, errors) = (parsed.InvocationConfiguration.Output, parsed.InvocationConfiguration.Error);
            var (options, input, problems) = (_flags.Read(parsed, parsed.GetValue(_files)!), new Imported(), new List<Problem>());
            var name = options.Name ?? ComposeProject.Load(options, input, problems)?.Name ?? "";
            LoadedProject.Refuse(problems, input, errors);
            var hosts = await LoadedProject.FindAsync(api, new ProjectQuery(name), cancellation);
            foreach (var host in hosts.Where(host => host.Error is not null))
                errors.WriteLine($"warning: {host.Node} is left out: {host.Error}");
            var containers = hosts.SelectMany(host => host.Containers.OrderBy(one => one.Name, StringComparer.Ordinal))
                .OrderBy(one => one.Service, StringComparer.Ordinal).ToList();
            var table = new Table("SERVICE", "NODE", "NAME", "IMAGE", "STATUS");
            containers.ForEach(one => table.Add(one.Service, one.Node, one.Name, one.Image, one.Status));
            if (shell.WantsJson(parsed))
                Shell.WriteJson(output, JsonSerializer.SerializeToUtf8Bytes(containers, OverlayNetJson.Default.ListProjectContainer));
            else
                table.Write(output);
        });
        return command;
    }

    private void Changes(CliCommand command, Func<ParseResult, ApiClient, LoadedProject, CancellationToken, Task> change) =>
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            if (shell.WantsJson(parsed))
                throw new CommandFailure(ExitCodes.BadInput, $"--json: 'compose {command.Name}' reports its progress as text",
                    "leave it out, and run 'overlaynet compose ps --json' afterwards");
            var docker = HostDocker.Read(await ImportDockerCommands.LocalNetworksAsync(cancellation));
            var project = await LoadedProject.LoadAsync(api, _flags.Read(parsed, parsed.GetValue(_files)!), docker,
                parsed.InvocationConfiguration.Error, cancellation);
            // Ctrl-C must not end this process before a drained container is back in service.
            using var signals = new ForwardedSignals();
            try
            {
                await change(parsed, api, project, signals.Interrupted);
            }
            catch (Exception e) when (e is OperationCanceledException or CommandFailure && signals.Interrupted.IsCancellationRequested)
            {
                throw new CommandFailure(ExitCodes.Failed, "interrupted", "run the same command again to finish");
            }
        });
}
