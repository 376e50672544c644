using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Registers endpoints that Docker has and the registry has lost, and removes those that Docker no longer has.</summary>
internal sealed partial class DockerEndpointRepair(
    IRuntimeNode agent, DockerEndpoints endpoints, NetworkBindings bindings, SandboxPins pins, ContainerFollower containers,
    TimeProvider time, ILogger logger)
{
    /// <summary>How long Docker must lack an endpoint before it is removed: the driver hears of it before the API lists it.</summary>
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
                var connected = networks.Values.Where(endpoint => endpoint.EndpointID.Length > 0).ToList();
                live.UnionWith(connected.Select(endpoint => endpoint.EndpointID));
                if (connected.Exists(endpoint => bindings.Find(endpoint.NetworkID) is not null)
                    && await IsNamespaceHiddenAsync(docker, container, cancellation))
                {
                    problems.Add(Report(container, "gets no traffic, because overlaynetd cannot see its network namespace " +
                        $"{container.NetworkSettings.SandboxKey}; if overlaynetd runs in a container, mount /run:/run:rshared"));
                    return;
                }
                foreach (var endpoint in connected.Where(endpoint => endpoints.Find(endpoint.EndpointID) is null))
                {
                    // After a refused 'docker network connect', the container still lists the endpoint, and its network does not.
                    if (bindings.Find(endpoint.NetworkID) is not null
                        && (await docker.EndpointsAsync(endpoint.NetworkID, cancellation)).Contains(endpoint.EndpointID)
                        && await AdoptAsync(container, endpoint) is { } problem)
                        problems.Add(problem);
                }
            });
        Problems = problems;
        // A container that could not be inspected may have any of the endpoints.
        if (complete)
            await RemoveMissingAsync(docker, live, cancellation);
        pins.Keep(endpoints.All.Select(endpoint => endpoint.Netns));
    }

    /// <summary>The second inspection rules out a container that has ended since the first.</summary>
    private async Task<bool> IsNamespaceHiddenAsync(DockerApi docker, DockerContainer container, CancellationToken cancellation) =>
        container.NetworkSettings!.SandboxKey is ['/', ..] sandbox && !NetworkNamespace.Exists(pins.Expose(container))
        && await docker.ContainerAsync(container.Id, cancellation) is { State.Running: true } again
        && again.NetworkSettings?.SandboxKey == sandbox;

    /// <summary>Logs a container's problem when it is new, and returns its text.</summary>
    private string Report(DockerContainer container, string description)
    {
        var name = container.Name.TrimStart('/');
        var problem = $"container {name} {description}";
        if (!Problems.Contains(problem))
        {
            Log.Problem(logger, problem);
            agent.Events.Append("docker", "problem", name, problem);
        }
        return problem;
    }

    /// <returns>Why the endpoint could not be registered with the addresses that it has; null: it was, or it is not ours.</returns>
    private async Task<string?> AdoptAsync(DockerContainer container, DockerContainerEndpoint docker)
    {
        var sandbox = container.NetworkSettings!.SandboxKey;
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
                Netns = pins.PathOf(sandbox),
                State = EndpointState.Healthy,
                Labels = new() { [RuntimeLabels.DockerEndpoint] = docker.EndpointID },
            });
            Log.Adopted(logger, endpoint.Id, container.Name, network.Name);
            containers.Refresh(container.Id);
            return null;
        }
        catch (RegistryException e)
        {
            return Report(container, $"cannot be registered again on network '{network.Name}': {e.Message}; restart the container");
        }
    }

    /// <summary>Removes the endpoints of containers that ended without a call to the network driver.</summary>
    private async Task RemoveMissingAsync(DockerApi docker, HashSet<string> live, CancellationToken cancellation)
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
            if (time.GetElapsedTime(since) < RemovalDelay || endpoints.SinceTouched(endpoint) < RemovalDelay
                || await IsStartingAsync(docker, endpoint, cancellation))
                continue;
            Log.Missing(logger, endpoint.Id, endpoint.Name);
            agent.Events.Append("docker", "withdraw", endpoint.Name, "endpoint removed because Docker no longer has its container");
            await endpoints.RemoveAsync(endpoint);
        }
    }

    /// <summary>Docker does not list a container until its start has finished, which can take minutes on an overloaded host.</summary>
    private async Task<bool> IsStartingAsync(DockerApi docker, Endpoint endpoint, CancellationToken cancellation)
    {
        if (endpoint.Labels.ContainsKey(RuntimeLabels.DockerContainer))
            return false;
        foreach (var (dockerNetworkId, _) in bindings.All.Where(binding => binding.Value == endpoint.NetworkId).ToList())
        {
            if ((await docker.EndpointsAsync(dockerNetworkId, cancellation)).Contains(endpoint.Labels[RuntimeLabels.DockerEndpoint]))
                return true;
        }
        return false;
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
        public static partial void Problem(ILogger logger, string problem);
    }
}
