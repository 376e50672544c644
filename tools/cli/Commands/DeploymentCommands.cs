using System.CommandLine;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Deployment;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;
using OverlayNet.Tools.Run;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet service wait</c> and <c>service rollout</c>, for deployment scripts.</summary>
internal static class DeploymentCommands
{
    private const int MaxBackends = 100_000;
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromMinutes(2);

    public static CliCommand Wait(Shell shell, Option<string?> network)
    {
        var service = Objects.Reference("SERVICE", "service", ServicesApi.List, shell);
        var healthy = Inputs.Number("--healthy", 1, MaxBackends, "Number of healthy backends to wait for. Default: 1.", "COUNT");
        var node = Objects.ReferenceOption("--node", "Count only the backends on this node. Default: all nodes.", NodesApi.List, shell);
        var timeout = Timeout();
        var command = new CliCommand("wait",
            "Wait until a service has enough healthy backends. After the timeout, name the failing backends and exit with 1.",
            "service wait web --healthy 3 --timeout 60s", "service wait --node node2 web") { network, healthy, node, timeout, service };
        shell.Action(command, async (parsed, api, cancellation) => Write(shell, parsed,
            await new HealthyBackends(api, parsed.GetValue(service)!, parsed.GetValue(network), parsed.GetValue(node)).WaitAsync(
                parsed.GetValue(healthy) ?? 1, timeout.ValueIn(parsed) ?? DefaultTimeout, parsed.InvocationConfiguration.Error,
                cancellation)));
        return command;
    }

    public static CliCommand Rollout(Shell shell, Option<string?> network)
    {
        var reference = Objects.Reference("SERVICE", "service", ServicesApi.List, shell);
        var program = new ProgramArgument("CMD")
        {
            Description = "Program that replaces this node's containers, and its arguments. Put -- before the program name.",
            Arity = ArgumentArity.OneOrMore,
        };
        var healthy = Inputs.Number("--healthy", 1, MaxBackends,
            "Number of healthy backends that this node must have afterwards. Default: as many as before, and all new ones.", "COUNT");
        var force = new Option<bool>("--force") { Description = "Go on even if no other node has a healthy backend." };
        var timeout = Timeout();
        var command = new CliCommand("rollout",
            "Drain a service's backends on this node, run a program that replaces them, and wait until the new ones are healthy.",
            "service rollout web -- docker compose up -d web")
        { IsLocalOnly = true, Options = { network, healthy, force, timeout }, Arguments = { reference, program } };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var progress = parsed.InvocationConfiguration.Error;
            var (name, onNetwork) = (parsed.GetValue(reference)!, parsed.GetValue(network));
            // Draining a container for one of its services drains it for all.
            var service = (await NamedServices.FindAsync(api, name, onNetwork, cancellation))[0];
            var node = await OwnNodeAsync(api, cancellation);
            var drained = await ReplaceAsync(new Rollout(api, service, node, progress), parsed.GetValue(force), parsed.GetValue(program)!);
            var backends = new HealthyBackends(api, name, onNetwork, node) { AwaitsStarting = parsed.GetValue(healthy) is null };
            Write(shell, parsed, await backends.WaitAsync(
                parsed.GetValue(healthy) ?? Math.Max(drained, 1), timeout.ValueIn(parsed) ?? DefaultTimeout, progress, cancellation));
        });
        return command;
    }

    private static async Task<string> OwnNodeAsync(ApiClient api, CancellationToken cancellation)
    {
        var id = (await api.CallAsync(DaemonApi.Status, cancellation)).NodeId;
        var node = await api.CallAsync(NodesApi.Show.For(id ?? ""), cancellation);
        return node.Availability != NodeAvailability.Drain ? node.Name : throw new CommandFailure(ExitCodes.Failed,
            $"node {node.Name} is drained, so none of its backends can become healthy",
            $"run 'overlaynet node activate {node.Name}' first");
    }

    /// <returns>How many backends were drained.</returns>
    private static async Task<int> ReplaceAsync(Rollout rollout, bool force, string[] program)
    {
        // Ctrl-C must not end this process before the backends are back in service.
        using var signals = new ForwardedSignals();
        try
        {
            // The shell only finds the program in PATH; it does not interpret the arguments.
            var (drained, exitCode) = await rollout.RunAsync(force,
                () => signals.RunToEnd(Tool.Shell, ["-c", "exec \"$@\"", "overlaynet", .. program]), signals.Interrupted);
            return exitCode == 0 ? drained : throw new CommandFailure(ExitCodes.Failed, $"{program[0]} failed with exit code {exitCode}",
                "check which backends are left with 'overlaynet service backends'");
        }
        catch (OperationCanceledException)
        {
            throw new CommandFailure(ExitCodes.Failed, $"interrupted before {program[0]} was started");
        }
    }

    private static DurationOption Timeout() => new("--timeout", new("0", "1d"),
        $"How long to wait for healthy backends; 0 checks once. Default: {Durations.Format(DefaultTimeout)}.");

    private static void Write(Shell shell, ParseResult parsed, List<BackendReport> healthy)
    {
        var output = parsed.InvocationConfiguration.Output;
        if (shell.WantsJson(parsed))
            Shell.WriteJson(output, JsonSerializer.SerializeToUtf8Bytes(healthy, OverlayNetJson.Default.ListBackendReport));
        else
            healthy.ForEach(backend => output.WriteLine(backend.Endpoint));
    }
}
