using System.Collections.Concurrent;
using System.Net;
using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Finds Docker's endpoints among this node's. An endpoint starts as a lease (only its addresses are reserved), is then bound to Docker's
/// endpoint id, and gets its namespace last.
/// </summary>
internal sealed class DockerEndpoints(IRuntimeNode agent, TimeProvider time)
{
    // When this daemon last did something about an endpoint, by its id in the registry.
    private readonly ConcurrentDictionary<string, long> _touched = new();

    public Snapshot Snapshot => agent.Cluster.Current;

    public IEnumerable<Endpoint> All => agent.Endpoints.All.Where(RuntimeLabels.IsConfiguredByRuntime);

    /// <summary>By the id of Docker's endpoint.</summary>
    public Endpoint? Find(string dockerEndpointId) =>
        All.FirstOrDefault(endpoint => endpoint.Labels[RuntimeLabels.DockerEndpoint] == dockerEndpointId);

    /// <summary>By address, bound to a Docker endpoint or not.</summary>
    public Endpoint? At(Network network, IPAddress address) =>
        All.FirstOrDefault(
            endpoint => endpoint.NetworkId == network.Id && (address.Equals(endpoint.Address4) || address.Equals(endpoint.Address6)));

    public static bool IsLease(Endpoint endpoint) => endpoint.Labels.GetValueOrDefault(RuntimeLabels.DockerEndpoint) is "";

    /// <summary>How long ago this daemon did something about an endpoint; null: not since it started.</summary>
    public TimeSpan? SinceTouched(Endpoint endpoint) => _touched.TryGetValue(endpoint.Id, out var at) ? time.GetElapsedTime(at) : null;

    /// <summary>Reserves addresses for a container that Docker is about to start.</summary>
    /// <exception cref="RegistryException">The addresses cannot be had, or neither a manager nor the reserve gives any.</exception>
    public async Task<Endpoint> ReserveAsync(Network network, IPAddress? ip, IPAddress? ip6)
    {
        var id = RandomNumberGenerator.GetHexString(16, lowercase: true);
        _touched[id] = time.GetTimestamp();
        var (endpoint, _) = await agent.Endpoints.CreateAsync(new EndpointCreateRequest
        {
            Id = id,
            Name = $"docker-{id}",
            NodeId = agent.Cluster.NodeId,
            Network = network.Id,
            Ip = ip?.ToString(),
            Ip6 = ip6?.ToString(),
            Labels = new() { [RuntimeLabels.DockerEndpoint] = "" },
        }, [], CancellationToken.None);
        return endpoint;
    }

    public Task<(Endpoint Endpoint, long Revision)> UpdateAsync(Endpoint endpoint, EndpointUpdateRequest request)
    {
        _touched[endpoint.Id] = time.GetTimestamp();
        return agent.Endpoints.UpdateAsync(endpoint, request);
    }

    public Task RemoveAsync(Endpoint endpoint)
    {
        _touched.TryRemove(endpoint.Id, out _);
        return agent.Endpoints.RemoveAsync(endpoint);
    }
}
