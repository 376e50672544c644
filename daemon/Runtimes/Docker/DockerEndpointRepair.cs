using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Registers endpoints that Docker has and the registry has lost, and removes those that Docker no longer has.</summary>
internal sealed partial class DockerEndpointRepair(
    NodeAgent agent, DockerEndpoints endpoints, NetworkBindings bindings, ContainerFollower containers, TimeProvider time, ILogger logger)
{
    /// <summary>How long Docker must lack an endpoint before it is removed: Docker does not list containers that it is starting.</summary>
    private static readonly TimeSpan RemovalDelay = TimeSpan.FromSeconds(20);
    private readonly Dictionary<string, long> _missingSince = [];

    /// <summary>Containers whose endpoints could not be registered again.</summary>
    public IReadOnlyList<string> Problems { get; private set; } = [];

    /// <summary>Inspects all running containers and compares their endpoints with the registry's.</summary>
    /// <exception cref="DockerException">Docker does not answer.</exception>
    public async Task SyncAsync(DockerApi docker, CancellationToken cancellation)
    {
        var (live, problems) = (new HashSet<string>(), new List<string>());
        var complete = await containers.SyncAsync(
            async () => (await docker.ContainersAsync(cancellation)).Select(entry => entry.Id),
            async container =>
            {
                if (container is not { State.Running: true, NetworkSettings.Networks: { } networks })
                    return;
                foreach (var endpoint in networks.Values.Where(endpoint => endpoint.EndpointID.Length > 0))
                {
                    live.Add(endpoint.EndpointID);
                    if (endpoints.Find(endpoint.EndpointID) is null && await AdoptAsync(container, endpoint) is { } problem)
                        problems.Add(problem);
                }
            });
        Problems = problems;
        // A container that could not be inspected may have any of the endpoints.
        if (complete)
            await RemoveMissingAsync(live);
    }

    /// <returns>Why the endpoint could not be registered with the addresses that it has; null: it was, or it is not ours.</returns>
    private async Task<string?> AdoptAsync(DockerContainer container, DockerContainerEndpoint docker)
    {
        var (name, sandbox) = (container.Name.TrimStart('/'), container.NetworkSettings!.SandboxKey);
        if (bindings.Find(docker.NetworkID) is not { } networkId || !endpoints.Snapshot.Networks.TryGetValue(networkId, out var network)
            || !sandbox.StartsWith('/') || !IPAddress.TryParse(docker.IPAddress, out var address))
            return null;
        try
        {
            var lease = endpoints.At(network, address) is { } known && DockerEndpoints.IsLease(known)
                ? known
                : await endpoints.ReserveAsync(
                    network, address, IPAddress.TryParse(docker.GlobalIPv6Address, out var address6) ? address6 : null);
            var (endpoint, _) = await endpoints.UpdateAsync(lease, new EndpointUpdateRequest
            {
                Netns = sandbox,
                State = EndpointState.Healthy,
                Labels = new() { [RuntimeLabels.DockerEndpoint] = docker.EndpointID },
            });
            Log.Adopted(logger, endpoint.Id, container.Name, network.Name);
            containers.Refresh(container.Id);
            return null;
        }
        catch (RegistryException e)
        {
            var problem = $"container {name} cannot be registered again on network '{network.Name}': {e.Message}; restart the container";
            if (!Problems.Contains(problem))
            {
                Log.NotAdopted(logger, problem);
                agent.Events.Append("docker", "problem", name, problem);
            }
            return problem;
        }
    }

    /// <summary>Removes the endpoints of containers that ended without a call to the network driver.</summary>
    private async Task RemoveMissingAsync(HashSet<string> live)
    {
        var missing = endpoints.All.Where(endpoint => !live.Contains(endpoint.Labels[RuntimeLabels.DockerEndpoint])).ToList();
        foreach (var id in _missingSince.Keys.Except(missing.Select(endpoint => endpoint.Id)).ToList())
            _missingSince.Remove(id);
        foreach (var endpoint in missing)
        {
            if (!_missingSince.TryGetValue(endpoint.Id, out var since))
            {
                _missingSince[endpoint.Id] = time.GetTimestamp();
                continue;
            }
            if (time.GetElapsedTime(since) < RemovalDelay || endpoints.SinceTouched(endpoint) < RemovalDelay)
                continue;
            Log.Missing(logger, endpoint.Id, endpoint.Name);
            agent.Events.Append("docker", "withdraw", endpoint.Name, "endpoint removed because Docker no longer has its container");
            await endpoints.RemoveAsync(endpoint);
        }
    }

    private static partial class Log
    {
        [LoggerMessage(14, LogLevel.Warning,
            "docker: endpoint {Id} of container {Container} was missing from the cluster state and has been registered again on " +
                "network {Network}")]
        public static partial void Adopted(ILogger logger, string id, string container, string network);

        [LoggerMessage(15, LogLevel.Warning, "docker: endpoint {Id} ({Name}): removed because Docker no longer has its container")]
        public static partial void Missing(ILogger logger, string id, string name);

        [LoggerMessage(18, LogLevel.Warning, "docker: {Problem}")]
        public static partial void NotAdopted(ILogger logger, string problem);
    }
}
