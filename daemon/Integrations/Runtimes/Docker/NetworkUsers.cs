using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Finds the Docker containers that use an overlay network, on all nodes. A stopped container has no endpoint, so only its own
/// Docker knows of it.
/// </summary>
internal sealed class NetworkUsers(
    IRuntimeNode agent, DockerApi docker, ContainerConnections connections, NetworkBindings bindings, HttpClient nodeHttp)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    /// <summary>Adds the route by which a manager asks this node.</summary>
    /// <param name="users">Gives null when this node does not serve Docker.</param>
    public static void Map(IEndpointRouteBuilder app, Func<ApiServices> services, Func<NetworkUsers?> users)
    {
        NodeToNodeApi.DockerContainers
            .Answer(async call => users() is { } local ? await local.HereAsync(call.Route("network"), call.Aborted) : [])
            .Map(app, services);
    }

    /// <returns>Why the network has to stay; null: no container uses it.</returns>
    public async Task<string?> InUseAsync(Network network, CancellationToken cancellation) =>
        (await Task.WhenAll(agent.Cluster.Current.DataNodes.Select(node => InUseOnAsync(node, network, cancellation))))
            .FirstOrDefault(reason => reason is not null);

    private async Task<string?> InUseOnAsync(Node node, Network network, CancellationToken cancellation)
    {
        using var timeout = cancellation.WithTimeout(Timeout);
        try
        {
            var containers = await (node.Id == agent.Cluster.NodeId
                ? HereAsync(network.Id, timeout.Token)
                : AskAsync(node, network, timeout.Token));
            return containers is [var first, ..] ? $"container {first} on node {node.Name} is connected to it" : null;
        }
        catch (Exception e) when (e is HttpRequestException or IOException or JsonException or RegistryException
            || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            return $"node {node.Name} did not report whether its containers use the network: {e.Reason()}";
        }
    }

    private async Task<List<string>> AskAsync(Node node, Network network, CancellationToken cancellation)
    {
        using var response =
            await nodeHttp.GetAsync(HostPort.Of(node).ToUri(NodeToNodeApi.DockerContainers.For(network.Id).Target), cancellation);
        // An earlier release has no such route, and cannot start its stopped containers after a prune either.
        if (response.StatusCode == HttpStatusCode.NotFound)
            return [];
        return JsonSerializer.Deserialize(await response.EnsureSuccessStatusCode().Content.ReadAsByteArrayAsync(cancellation),
            OverlayNetJson.Default.ListString) ?? [];
    }

    /// <returns>The containers' short ids.</returns>
    private async Task<List<string>> HereAsync(string networkId, CancellationToken cancellation)
    {
        if (!docker.Exists || !agent.Cluster.Current.Networks.TryGetValue(networkId, out var network))
            return [];
        try
        {
            return [.. (await connections.ListAsync(cancellation))
                .Where(entry => entry.Endpoint.NetworkID.Length > 0
                    ? bindings.Find(entry.Endpoint.NetworkID) == networkId
                    : entry.NetworkName == NetworkLabels.NameInDocker(network))
                .Select(entry => entry.ContainerId[..ContainerNames.ShortIdLength])];
        }
        catch (DockerException e)
        {
            throw Refuse.Unavailable(e.Message);
        }
    }
}
