using System.CommandLine;
using System.Globalization;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Diagnosis;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Diagnosis.Trace;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet trace</c>: the way from an endpoint to a name, hop by hop, and a packet that is really sent along it.</summary>
internal static class TraceCommand
{
    public static Command Create(Shell shell)
    {
        var from = Objects.Reference("FROM", "endpoint of this node, or its namespace", EndpointsApi.List, shell);
        from.Description = "Source endpoint on this node: its name or ID, or the name or path of its network namespace.";
        var to = new Argument<string>("NAME[:PORT]")
        {
            Description = "Destination name or IP address. Without a port, the trace uses the service's first port, or else an ICMP echo " +
                "request."
        };
        var four = new Option<bool>("-4") { Description = "Trace only IPv4." };
        var six = new Option<bool>("-6") { Description = "Trace only IPv6." };
        var udp = new Option<bool>("--udp") { Description = "Probe with a UDP datagram instead of a TCP connection." };
        var dry = new Option<bool>("--no-probe") { Description = "Do not send a probe packet; send only the DNS query." };
        var send = new Option<string>("--send")
        {
            Description = "Send this request, and expect a response within 2 seconds. Write line ends as backslash escapes. " +
                "An empty text only connects. Default: a HEAD request on HTTP ports.",
            HelpName = "TEXT",
        };
        var verbose = new Option<bool>("--verbose", "-v") { Description = "Also print the details of the hops that pass." };
        var state = StatusCommand.StateOption();
        var command = new CliCommand(
            "trace",
            "Check each hop from an endpoint to a name or address, and send a probe packet. Exits with code 1 if a hop fails.",
            "trace client1 web", "trace client1 web:80 -6", "trace /run/netns/blue 10.10.0.7:5432", "trace client1 dns:53 --udp --json")
        { from, to, four, six, udp, send, dry, verbose, state };
        command.Validators.Add(result =>
        {
            if (result.GetValue(four) && result.GetValue(six))
                result.AddError(Inputs.Complaint("-4 and -6 cannot be used together",
                    "use only one of them, or omit both to trace IPv4 and IPv6"));
            if (result.GetResult(send) is not null && result.GetValue(dry))
                result.AddError(Inputs.Complaint("--send and --no-probe cannot be used together", "use only one of them"));
        });
        command.SetAction(async (parsed, cancellation) =>
        {
            var target = TraceTarget.Parse(parsed.GetValue(to)!);
            using var node = await NodeView.OpenAsync(parsed.GetValue(shell.Socket)!, parsed.GetValue(state)!, cancellation)
                ?? throw new CommandFailure(ExitCodes.Failed,
                    "this node is not a member of a cluster",
                    "join a cluster first, or give the daemon's state directory with --state");
            using var api = shell.Connect(parsed);
            var probing = parsed.GetValue(dry) ? null
                : new TraceProbing(node, new Investigator(node, new RemoteProbes(node, api)), parsed.GetValue(send));
            var report = await new TraceRun(node, probing, Explain).RunAsync(
                parsed.GetValue(from)!, target, parsed.GetValue(four) ? 4 : parsed.GetValue(six) ? 6 : null, parsed.GetValue(udp));
            if (shell.WantsJson(parsed))
                Shell.WriteJson(parsed.InvocationConfiguration.Output,
                    JsonSerializer.SerializeToUtf8Bytes(report, OverlayNetJson.Default.TraceReport));
            else
                Write(parsed.InvocationConfiguration.Output, report, node, parsed.GetValue(verbose));
            return report.Ok ? ExitCodes.Ok : ExitCodes.Failed;

            async Task<DnsQueryReport?> Explain(string name, string type, string source)
            {
                if (node.Condition != DaemonCondition.Running)
                    return null;
                try
                {
                    return await api.CallAsync(DnsApi.Query.With(("name", name), ("type", type), ("from", source)), cancellation);
                }
                catch (Exception e) when (e is DaemonUnreachable or CommandFailure)
                {
                    return null;
                }
            }
        });
        return command;
    }

    private static void Write(TextWriter output, TraceReport report, NodeView node, bool verbose)
    {
        output.WriteLine($"{report.From} on {report.Node} to {report.To}" + (node.Condition == DaemonCondition.Running
            ? ""
            : $" (using the kernel and the cached cluster state, revision {Text.Number(node.Snapshot.Revision)}: {node.Why})"));
        Hops(output, report.Hops, verbose);
        foreach (var path in report.Paths)
        {
            output.WriteLine($"{path.Address}:");
            Hops(output, path.Hops, verbose);
            if (path.Probe is { } probe)
                Probe(output, probe);
        }
    }

    /// <summary>Faults first, then avoided backends. What is fine is one line, unless every hop is asked for.</summary>
    private static void Hops(TextWriter output, IReadOnlyList<TraceHop> hops, bool verbose)
    {
        var (fine, avoided) = (hops.Where(hop => hop is { Ok: true, Hop: not TraceHop.Avoided }).ToList(),
            hops.Where(hop => hop.Hop == TraceHop.Avoided));
        foreach (var hop in hops.Where(hop => !hop.Ok).Concat(avoided).Concat(verbose ? fine : []))
        {
            var label = !hop.Ok ? "FAULT" : hop.Hop == TraceHop.Avoided ? "note " : "ok   ";
            output.WriteLine($"  {label} {hop.Hop,-10} {hop.Object}: {hop.Message}");
            if (hop.Evidence is { Length: > 0 } evidence)
                output.WriteLine($"        evidence: {evidence}");
            if (hop.Remedy is { Length: > 0 } remedy)
                output.WriteLine($"        remedy: {remedy}");
        }
        if (!verbose && fine.Count > 0)
            output.WriteLine($"  ok   " +
                $" {string.Join(", ", fine.GroupBy(hop => hop.Hop).Select(kind => kind.Count() > 1 ? $"{kind.Key} ({Text.Number(kind.Count())})" : kind.Key))}");
    }

    private static void Probe(TextWriter output, TraceProbe probe)
    {
        var requests = probe.Seen.Where(seen => seen.Request).ToList();
        output.WriteLine(
            $"  {(probe.Outcome == "answered" ? "ok   " : "FAULT")} {"probe",-10} {probe.Protocol} from {probe.Source}" +
            $"{(probe.Mark > 0 ? $" port {Text.Number(probe.Mark)}" : "")}: {(probe.Outcome == "silent" ? "timed out" : probe.Outcome)}" +
            $"{(probe.RoundTripMs is { } ms ? string.Create(CultureInfo.InvariantCulture, $" in {ms:0.00} ms") : "")}" +
            $"{(probe.Backend is { } backend ? $" (backend {backend})" : "")}");
        if (probe.SourceAtBackend is { } source)
            output.WriteLine($"        source: the backend sees {source}");
        foreach (var (word, seen) in new[] { ("seen", requests), ("answer", probe.Seen.Where(seen => !seen.Request).ToList()) })
        {
            if (seen.Count > 0)
                output.WriteLine($"       " +
                    $" {word}: {string.Join(" > ", seen.Select(s => string.Create(CultureInfo.InvariantCulture, $"{s.Point} +{s.Microseconds:0} us")))}");
        }
        foreach (var redirect in probe.Redirects ?? [])
            output.WriteLine($"        note: {redirect}");
        if (probe.Outcome == "silent")
            output.WriteLine(
                requests.Count > 0
                    ? $"        the probe packet was last seen at {requests[^1].Point}"
                    : "        the probe packet did not enter the endpoint's network");
    }
}
