using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel.Loops;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Deployment;

/// <summary>Waits until a service has enough healthy backends and every node sends traffic to them.</summary>
/// <param name="service">The service's name or id.</param>
/// <param name="network">Null: see <see cref="NamedServices"/>.</param>
/// <param name="node">Name or id of the node whose backends count; null: all nodes.</param>
internal sealed class HealthyBackends(ApiClient api, string service, string? network, string? node)
{
    private const int MaxNamed = 10;
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    // A short timeout must still get one answer from a daemon that works.
    private static readonly TimeSpan MinRequestTime = TimeSpan.FromSeconds(7);

    /// <summary>Backends that are still starting must become healthy too, even if there are enough without them.</summary>
    public bool AwaitsStarting { get; init; }

    /// <summary>Whether a backend passes its checks and gets new connections.</summary>
    public static bool IsServing(BackendReport backend) =>
        backend is { State: EndpointState.Healthy or EndpointState.Recovering, Weight: > 0 };

    /// <param name="warnings">Told about nodes that have not applied the change.</param>
    /// <returns>The healthy backends.</returns>
    /// <exception cref="CommandFailure">The service or node does not exist, or the timeout expired.</exception>
    public async Task<List<BackendReport>> WaitAsync(int count, TimeSpan timeout, TextWriter warnings, CancellationToken cancellation)
    {
        var started = TimeProvider.System.GetTimestamp();
        using var limit = cancellation.WithTimeout(timeout + MinRequestTime);
        var failure = Unknown("the daemon did not answer");
        do
        {
            try
            {
                var services = await NamedServices.FindAsync(api, service, network, limit.Token);
                var backends = await WorstAsync(services, limit.Token);
                if (backends.Count(IsServing) >= Needed(backends, count))
                {
                    foreach (var one in services)
                        await WaitForNodesAsync(api, one.NetworkId, warnings, limit.Token);
                    // The first answer may have come from this node's cache, just before a manager became reachable.
                    backends = await WorstAsync(services, limit.Token);
                    if (backends.FindAll(IsServing) is var serving && serving.Count >= Needed(backends, count))
                        return serving;
                }
                failure = TooFew(backends, Needed(backends, count), timeout);
            }
            catch (Exception e) when (e is DaemonUnreachable or CommandFailure { ExitCode: ExitCodes.Failed })
            {
                // After a reboot, a script may get here before the daemon has started or has reached a manager.
                failure = Unknown(e.Message);
            }
            catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
            {
                break;
            }
            await Task.Delay(PollInterval, cancellation);
        }
        while (TimeProvider.System.GetElapsedTime(started) < timeout);
        throw failure;
    }

    /// <summary>A service's backends without those of the peers that it fails over to.</summary>
    public static async Task<List<BackendReport>> ReadAsync(ApiClient api, Service service, CancellationToken cancellation) =>
        (await api.CallAsync(ServicesApi.Backends.For(service.Id), cancellation))
            .FindAll(backend => backend.Origin != BackendOrigin.Failover);

    private int Needed(List<BackendReport> backends, int count) => !AwaitsStarting ? count
        : Math.Max(count, backends.Count(backend => IsServing(backend) || backend is { State: EndpointState.Starting, Weight: > 0 }));

    /// <summary>The backends that count, of the service that has the fewest healthy ones.</summary>
    private async Task<List<BackendReport>> WorstAsync(List<Service> services, CancellationToken cancellation)
    {
        var name = node is null ? null
            : (await api.CallAsync(NodesApi.Show.For(node), cancellation)).Name;
        var all = await Task.WhenAll(services.Select(one => ReadAsync(api, one, cancellation)));
        return all.Select(backends => backends.FindAll(backend => name is null || backend.Node == name))
            .MinBy(backends => backends.Count(IsServing))!;
    }

    /// <summary>Only a manager answers this, so a node's cached state never counts as success.</summary>
    public static async Task WaitForNodesAsync(ApiClient api, string networkId, TextWriter warnings, CancellationToken cancellation)
    {
        try
        {
            var report = await api.CallAsync(NetworksApi.Propagation.For(networkId), cancellation);
            if (report.Behind.Count > 0)
                warnings.WriteLine($"overlaynet: these nodes have not applied the latest change: {string.Join(", ", report.Behind)}");
        }
        catch (CommandFailure e) when (e.IsUnknownRoute)
        {
            // A manager of an earlier release cannot tell.
        }
    }

    private CommandFailure Unknown(string reason) => new(ExitCodes.Failed,
        $"cannot tell whether service '{service}' is healthy: {reason}", "check 'overlaynet status'");

    private CommandFailure TooFew(List<BackendReport> backends, int count, TimeSpan timeout)
    {
        var failing = backends.FindAll(backend => !IsServing(backend));
        var lines = failing.Take(MaxNamed).Select(backend => $"\n  {Describe(backend)}");
        var more = failing.Count > MaxNamed ? $"\n  and {failing.Count - MaxNamed} more" : "";
        return new CommandFailure(ExitCodes.Failed,
            $"service '{service}' has {backends.Count - failing.Count} of {count} healthy backends" +
                $"{(node is null ? "" : $" on node {node}")} after {Durations.Format(timeout)}{string.Concat(lines)}{more}",
            backends.Count < count
                ? $"start {Text.Count(count - backends.Count, "more container")} in the service, which has only {backends.Count}, or " +
                    "read the logs of containers that keep exiting"
                : $"read the containers' logs, and the check results in 'overlaynet service backends {service}'");
    }

    private static string Describe(BackendReport backend)
    {
        var state = backend.Misplaced ? "not on one of the service's nodes"
            : backend.Weight == 0 ? "at weight 0"
            : RuntimeStates.Display(backend.State, backend.Runtime);
        var reason = backend.Probers.FirstOrDefault(prober => prober.Reason.Length > 0) is { } failed
            ? $": health check from {failed.Node} returned {failed.Outcome}: {failed.Reason}"
            : backend.Runtime.Explain() is { } reported ? $": {reported}" : "";
        return $"{backend.Endpoint}{(backend.Node.Length > 0 ? $" on {backend.Node}" : "")} is {state}{reason}";
    }
}
