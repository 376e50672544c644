using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Deployment;

/// <summary>Begins, follows and ends the drain of an endpoint.</summary>
internal static class Drains
{
    private const int PollSeconds = 20;

    /// <summary>Stops new connections to an endpoint whose container is about to be replaced. Its open ones are never cut.</summary>
    /// <param name="unlessLast">Fail with the code <c>last-backend</c> if one of its services has no backend on another node.</param>
    public static async Task BeginAsync(ApiClient api, Endpoint endpoint, bool unlessLast, CancellationToken cancellation)
    {
        var plain = new EndpointUpdateRequest { State = EndpointState.Draining };
        var guarded = plain with { UnlessLast = unlessLast ? true : null };
        foreach (var request in new[] { guarded with { KeepConnections = true }, guarded, plain })
        {
            try
            {
                await UnlessRemovedAsync(api.SendAsync(EndpointsApi.Update.For(endpoint.Id), request, cancellation));
                return;
            }
            catch (CommandFailure e) when (e.Code == "unknown-field" && request != plain)
            {
                // The manager runs an earlier release.
            }
        }
    }

    /// <summary>Puts the endpoints that still exist back in service. Also runs after Ctrl-C, so it takes no cancellation.</summary>
    public static async Task EndAsync(ApiClient api, IEnumerable<Endpoint> endpoints, TextWriter warnings)
    {
        foreach (var endpoint in endpoints)
        {
            try
            {
                await UnlessRemovedAsync(
                    api.SendAsync(EndpointsApi.Update.For(endpoint.Id), new() { State = EndpointState.Healthy }, CancellationToken.None));
            }
            catch (Exception e) when (e is CommandFailure or DaemonUnreachable)
            {
                warnings.WriteLine($"overlaynet: endpoint {endpoint.Name} may still be drained: {e.Message}");
                warnings.WriteLine($"remedy: overlaynet endpoint activate {endpoint.Id}");
            }
        }
    }

    public static async Task UnlessRemovedAsync(Task request)
    {
        try
        {
            await request;
        }
        catch (CommandFailure e) when (e.Code == ErrorCodes.NotFound)
        {
            // Its container has ended or was replaced.
        }
    }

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
