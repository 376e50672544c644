using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Deployment;

/// <summary>Takes this node's backends of a service out of traffic while something replaces their containers.</summary>
/// <param name="nodeName">This node.</param>
/// <param name="progress">Told about each step.</param>
internal sealed class Rollout(ApiClient api, Service service, string nodeName, TextWriter progress)
{
    /// <summary>Drains the backends, calls <paramref name="replace"/>, and puts back those that it left in place.</summary>
    /// <param name="force">Go on although no other node has a healthy backend.</param>
    /// <returns>How many healthy backends this node had, and what <paramref name="replace"/> returned.</returns>
    /// <exception cref="CommandFailure">The service would be left without a backend; nothing has changed.</exception>
    public async Task<(int Drained, int ExitCode)> RunAsync(bool force, Func<int> replace, CancellationToken cancellation)
    {
        var serving = await ServingAsync(service, cancellation);
        var own = serving.Where(backend => backend.Node == nodeName).Select(backend => backend.Endpoint).ToList();
        if (own.Count == 0)
            return (0, replace());
        RequireOthers(service, serving, force);
        var endpoints = await EndpointsAsync(own, cancellation);
        // The drain takes the containers out of their other services too.
        foreach (var id in endpoints.SelectMany(endpoint => endpoint.Served()).Distinct().Where(id => id != service.Id))
        {
            var other = await api.CallAsync(ServicesApi.Show.For(id), cancellation);
            if (await ServingAsync(other, cancellation) is { Count: > 0 } backends)
                RequireOthers(other, backends, force);
        }
        try
        {
            progress.WriteLine($"Draining {string.Join(", ", own)}");
            foreach (var endpoint in endpoints)
                await DrainAsync(endpoint, force, cancellation);
            // Another node may lose its backends during the drain.
            RequireOthers(service, await ServingAsync(service, cancellation), force);
            foreach (var endpoint in endpoints)
                await Drains.UnlessRemovedAsync(Drains.WaitAsync(api, endpoint.Id, null, progress, cancellation));
            RequireOthers(service, await ServingAsync(service, cancellation), force);
            return (own.Count, replace());
        }
        finally
        {
            await Drains.EndAsync(api, endpoints, progress);
        }
    }

    private async Task<List<BackendReport>> ServingAsync(Service affected, CancellationToken cancellation) =>
        (await HealthyBackends.ReadAsync(api, affected, cancellation)).FindAll(HealthyBackends.IsServing);

    private void RequireOthers(Service affected, List<BackendReport> serving, bool force)
    {
        if (!force && serving.TrueForAll(backend => backend.Node == nodeName))
            throw LastBackends($"service '{affected.Name}'");
    }

    private static CommandFailure LastBackends(string subject) => new(ExitCodes.Failed,
        $"{subject} has no healthy backend on another node, so requests would fail during the rollout",
        "start a backend on another node, wait for the rollout there to finish, or accept the outage with --force");

    /// <summary>Another node may have started its own rollout at the same moment. Only the registry can decide between the two.</summary>
    private async Task DrainAsync(Endpoint endpoint, bool force, CancellationToken cancellation)
    {
        try
        {
            await Drains.BeginAsync(api, endpoint, unlessLast: !force, cancellation);
        }
        catch (CommandFailure e) when (e.Code == "last-backend")
        {
            throw LastBackends($"a service of {endpoint.Name}");
        }
    }

    /// <summary>The named backends' endpoints, and those through which the same containers serve other networks.</summary>
    private async Task<List<Endpoint>> EndpointsAsync(List<string> backends, CancellationToken cancellation)
    {
        var local = await api.CallAsync(EndpointsApi.List.With(("node", nodeName)), cancellation);
        var containers = local.Where(one => one.Serves(service.Id) && backends.Contains(one.Name)).Select(one => one.Netns).ToHashSet();
        return local.FindAll(one => containers.Contains(one.Netns) && one.ServiceId is not null
            && Backend.AllOf(one, null).Any(backend => backend.IsPassing));
    }
}
