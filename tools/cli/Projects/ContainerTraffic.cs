using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Deployment;

namespace OverlayNet.Tools.Projects;

/// <summary>Follows and changes whether a container gets its services' traffic.</summary>
internal sealed class ContainerTraffic(ApiClient api, TextWriter progress)
{
    /// <summary>Whether it is a healthy backend on this many networks, and every node knows that.</summary>
    public async Task<bool> IsServingAsync(Container container, int networks, CancellationToken cancellation)
    {
        var endpoints = await EndpointsAsync(container, cancellation);
        if (endpoints.Count < networks
            || !endpoints.TrueForAll(one => Backend.AllOf(one, null).All(backend => backend.IsPassing || backend.IsDrained)))
            return false;
        foreach (var endpoint in endpoints)
            await HealthyBackends.WaitForNodesAsync(api, endpoint.NetworkId, progress, cancellation);
        return true;
    }

    /// <summary>Stops new connections to containers and waits for the open ones, before something signals the containers.</summary>
    public async Task WithoutTrafficAsync(IReadOnlyList<Container> containers, Func<Task> stop, CancellationToken cancellation)
    {
        var endpoints = new List<Endpoint>();
        foreach (var container in containers.Where(container => container.IsRunning))
            endpoints.AddRange((await EndpointsAsync(container, cancellation))
                .Where(one => Backend.AllOf(one, null).Any(b => b.IsPassing)));
        // Where nothing else serves, a drain would only make the outage longer.
        if (!await HaveOthersAsync(endpoints, cancellation))
            endpoints.Clear();
        try
        {
            foreach (var endpoint in endpoints)
                await Drains.BeginAsync(api, endpoint, unlessLast: false, cancellation);
            foreach (var endpoint in endpoints)
                await Drains.UnlessRemovedAsync(Drains.WaitAsync(api, endpoint.Id, null, TextWriter.Null, cancellation));
            await stop();
        }
        finally
        {
            await Drains.EndAsync(api, endpoints, progress);
        }
    }

    /// <summary>Ends the drains that a killed run has left behind.</summary>
    public Task RestoreAsync(RegistrySnapshot snapshot, IEnumerable<Container> containers)
    {
        var ids = containers.Select(container => container.Id).ToHashSet();
        return Drains.EndAsync(api,
            snapshot.Endpoints.Where(endpoint => endpoint is { State: EndpointState.Draining, KeepsConnections: true }
            && ids.Contains(endpoint.Labels.GetValueOrDefault(PluginLabels.DockerContainer, ""))), progress);
    }

    private async Task<bool> HaveOthersAsync(List<Endpoint> endpoints, CancellationToken cancellation)
    {
        foreach (var service in endpoints.SelectMany(endpoint => endpoint.Served()).Distinct())
        {
            if ((await api.CallAsync(ServicesApi.Backends.For(service), cancellation))
                .Exists(backend => HealthyBackends.IsServing(backend) && !endpoints.Exists(endpoint => endpoint.Name == backend.Endpoint)))
                return true;
        }
        return false;
    }

    private async Task<List<Endpoint>> EndpointsAsync(Container container, CancellationToken cancellation) =>
        (await api.CallAsync(EndpointsApi.List.With(("label", $"{PluginLabels.DockerContainer}={container.Id}")), cancellation))
            .FindAll(endpoint => endpoint.ServiceId is not null);
}
