using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Commands;

/// <summary>A service's real servers as a table, and below it what deserves a sentence.</summary>
internal static class BackendsView
{
    private static string Count(long? count) => count is { } known ? Text.Number(known) : "-";

    public static void Write(TextWriter output, IReadOnlyList<BackendReport> backends)
    {
        var table = new Table("ENDPOINT", "NODE", "ADDRESS", "STATE", "WEIGHT", "SHARE", "LIVE", "CONNECTIONS", "CHECK", "LAST", "LATENCY",
            "PROBED BY");
        foreach (var backend in backends)
        {
            var last = backend.Probers.FirstOrDefault();
            table.Add(
                backend.Endpoint, Text.Or(backend.Node), Text.Or(Text.Join(backend.Address4, backend.Address6)),
                backend.Misplaced ? "misplaced" : RuntimeStates.Display(backend.State, backend.Runtime), Text.Number(backend.Weight),
                Text.Percent(backend.Share),
                Count(backend.LiveFlows), Count(backend.Connections), backend.Check ?? "-", last is null
                    ? "-"
                    : $"{last.Outcome} {Text.Seconds(last.SecondsAgo)} ago", last is null
                        ? "-"
                        : string.Create(System.Globalization.CultureInfo.InvariantCulture, $"{last.LatencyMs:0.0} ms"),
                Text.Or(string.Join(
                    ", ", backend.Probers.Select(prober => prober.Watched ? $"{prober.Node} (watches its process)" : prober.Node))));
        }
        table.Write(output);
        foreach (var backend in backends)
        {
            if (backend.Misplaced)
                output.WriteLine($"{backend.Endpoint}: gets no traffic: {backend.Node} is not one of the service's nodes (--node)");
            if (backend.Runtime.Explain() is { } reason)
                output.WriteLine($"{backend.Endpoint}: {(backend.Balanced == 0 ? "gets no new connections: " : "")}{reason}");
            foreach (var prober in backend.Probers.Where(prober => prober.Reason.Length > 0))
                output.WriteLine($"{backend.Endpoint}: health check from {prober.Node} returned {prober.Outcome}: {prober.Reason}");
            if (backend.Path is { } path)
                output.WriteLine(
                    $"{backend.Endpoint}: this node cannot reach it{(path == PathState.Down ? "" : " with full-size packets")}");
            if (backend.Held is { } held)
                output.WriteLine($"{backend.Endpoint}: still in use: {held}");
            if (backend.MissingIpVersion is { } version)
                output.WriteLine($"{backend.Endpoint}: does not listen on its IPv{Text.Number(version)} address");
        }
    }
}
