using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;
using OverlayNet.Tools.Top;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet top</c>: services, rates, connections, shares, drops and lag of this node, again and again.</summary>
internal static class TopCommand
{
    private const int DefaultSeconds = 2;

    // Home, and erase to the end (ECMA-48): what has not changed does not flicker.
    private const string Home = "\u001b[H", EraseLine = "\u001b[K", EraseRest = "\u001b[J", Clear = "\u001b[2J\u001b[H";

    public static Command Create(Shell shell)
    {
        var once = new Option<bool>("--once") { Description = "Print one sample and exit." };
        var interval = new DurationOption("--interval", new("100ms", "1h"), $"Refresh interval. Default: {DefaultSeconds}s.");
        var state = StatusCommand.StateOption();
        var command = new CliCommand(
            "top",
            "Show live statistics for this node: network traffic, packet drops, connections per backend, and the sync lag of other nodes.",
            "top", "top --interval 5s", "top --once --json")
        { once, interval, state };
        command.SetAction(async (parsed, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            var pause = interval.ValueIn(parsed) ?? TimeSpan.FromSeconds(DefaultSeconds);
            // A stream of objects for scripts, a page for a terminal.
            var page = !parsed.GetValue(once) && !shell.WantsJson(parsed) && !Console.IsOutputRedirected;
            var watch = Stopwatch.StartNew();
            var (before, _) = await LookAsync(shell, parsed, parsed.GetValue(state)!, watch.Elapsed, cancellation);
            if (page)
                Terminal.Unfiltered(output).Write(Clear);
            while (!cancellation.IsCancellationRequested)
            {
                await Task.Delay(pause, cancellation);
                var (now, snapshot) = await LookAsync(shell, parsed, parsed.GetValue(state)!, watch.Elapsed, cancellation);
                var report = now.Since(before, snapshot);
                before = now;
                if (shell.WantsJson(parsed))
                {
                    output.WriteLine(JsonSerializer.Serialize(report, OverlayNetJson.Default.TopReport));
                }
                else
                {
                    using var text = new StringWriter(CultureInfo.InvariantCulture);
                    Write(new PrintableWriter(text), report);
                    Terminal.Unfiltered(output).Write(page
                        ? Home + text.ToString().Replace("\n", EraseLine + "\n", StringComparison.Ordinal) + EraseRest
                        : text.ToString());
                }
                await output.FlushAsync(cancellation);
                if (parsed.GetValue(once))
                    break;
            }
            return ExitCodes.Ok;
        });
        return command;
    }

    private static async Task<(TopMoment Moment, RegistrySnapshot Snapshot)> LookAsync(Shell shell, ParseResult parsed, string state,
        TimeSpan at, CancellationToken cancellation)
    {
        using var node = await NodeView.OpenAsync(parsed.GetValue(shell.Socket)!, state, cancellation)
            ?? throw new CommandFailure(ExitCodes.Failed, "this node is not a member of a cluster", "join a cluster first");
        if (node.Condition != DaemonCondition.Running)
            throw new CommandFailure(ExitCodes.Failed, $"cannot read statistics because the daemon is not responding: {node.Why}",
                "run 'overlaynet status' or 'overlaynet doctor', which work without the daemon");
        using var api = shell.Connect(parsed);
        var backends = new Dictionary<string, IReadOnlyList<BackendReport>>();
        foreach (var service in node.Snapshot.Services.Where(service => node.Networks.Any(network => network.Id == service.NetworkId)))
            backends[service.Id] = await api.CallAsync(ServicesApi.Backends.For(service.Id), cancellation);
        return (TopMoment.Read(node, at, backends), node.Snapshot);
    }

    private static void Write(TextWriter output, TopReport report)
    {
        output.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"node {report.Node}, cluster state revision {report.Revision} ({report.Lag} behind), sampled for {report.Seconds:0.0} s"));
        var networks = new Table("NETWORK", "RECEIVED", "SENT", "PACKETS IN", "OUT", "DROPS", "EVER");
        foreach (var network in report.Networks)
            networks.Add(network.Name, Bits(network.ReceivedBitsPerSecond), Bits(network.SentBitsPerSecond),
                Rate(network.ReceivedPacketsPerSecond), Rate(network.SentPacketsPerSecond), Text.Number(network.Drops),
                Text.Number(network.DropsEver));
        output.WriteLine();
        networks.Write(output);
        var services = new Table("SERVICE", "BACKEND", "NODE", "STATE", "SHARE", "LIVE", "OF LIVE", "NEW/S");
        foreach (var service in report.Services)
        {
            services.Add($"{service.Name} ({service.Network})", Text.Or(service.Vip), Text.Or(service.Balancer), "", "",
                Text.Number(service.LiveFlows), "", Rate(service.ConnectionsPerSecond));
            foreach (var backend in service.Backends)
                services.Add("", backend.Endpoint, backend.Node, Text.Word(backend.State), Text.Percent(backend.Share),
                    backend.LiveFlows is { } live
                        ? Text.Number(live)
                        : "-", backend.LiveShare is { } share ? Text.Percent(share) : "-", Rate(backend.ConnectionsPerSecond));
        }
        output.WriteLine();
        services.Write(output);
        var nodes = new Table("NODE", "STATE", "LAG", "HEARD");
        foreach (var node in report.Nodes)
            nodes.Add(node.Name, Text.Word(node.State), Text.Number(node.Lag), Text.Seconds(node.SecondsSinceHeartbeat));
        output.WriteLine();
        nodes.Write(output);
    }

    private static string Rate(double? perSecond) =>
        perSecond is { } rate ? string.Create(CultureInfo.InvariantCulture, $"{rate:0.0}") : "-";

    private static string Bits(double perSecond) => perSecond switch
    {
        >= 1e9 => string.Create(CultureInfo.InvariantCulture, $"{perSecond / 1e9:0.00} Gb/s"),
        >= 1e6 => string.Create(CultureInfo.InvariantCulture, $"{perSecond / 1e6:0.0} Mb/s"),
        _ => string.Create(CultureInfo.InvariantCulture, $"{perSecond / 1e3:0.0} kb/s"),
    };
}
