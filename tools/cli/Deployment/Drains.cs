using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Deployment;

/// <summary>Follows the drain of an endpoint.</summary>
internal static class Drains
{
    private const int PollSeconds = 20;

    /// <summary>Returns when no node sends to the endpoint and its connections have ended, or the drain timeout has expired.</summary>
    /// <param name="warnings">Told about connections that remain.</param>
    public static async Task WaitAsync(ApiClient api, string endpoint, string? network, TextWriter warnings, CancellationToken cancellation)
    {
        var operation = EndpointsApi.Drain.For(endpoint).With(("network", network), ("wait", Text.Number(PollSeconds)));
        DrainReport report;
        do
            report = await api.CallAsync(operation, cancellation);
        while (!report.Done);
        if (report.Waiting.Count > 0)
            warnings.WriteLine(
                $"{report.Endpoint}: the drain timeout expired before {string.Join(", ", report.Waiting)} reported open connections");
        if (report.Flows.Count > 0)
            warnings.WriteLine(
                $"{report.Endpoint}: the drain timeout expired with {Text.Number(report.Flows.Values.Sum())} connections still open " +
                    $"({string.Join(", ", report.Flows.Select(flow => $"{flow.Key}: {Text.Number(flow.Value)}"))})");
    }
}
