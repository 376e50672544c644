using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Finds a Compose project's containers and volumes. The registry knows neither volumes nor stopped containers.</summary>
/// <param name="docker">Gives null when this node does not serve Docker.</param>
internal sealed class ProjectInventory(IClusterView cluster, Func<DockerApi?> docker, HttpClient nodeHttp)
{
    private const int MaxParallel = 64;
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(10);

    /// <returns>An entry for each node that can have containers, by name.</returns>
    public async Task<List<ProjectHost>> OnAllNodesAsync(ProjectQuery query, CancellationToken cancellation)
    {
        var hosts = new List<ProjectHost>();
        foreach (var nodes in cluster.Current.DataNodes.OrderBy(node => node.Name, StringComparer.Ordinal).Chunk(MaxParallel))
            hosts.AddRange(await Task.WhenAll(nodes.Select(node => OnAsync(node, query, cancellation))));
        return hosts;
    }

    public async Task<ProjectHost> HereAsync(ProjectQuery query, CancellationToken cancellation)
    {
        var host = new ProjectHost { Node = cluster.Current.Nodes.GetValueOrDefault(cluster.NodeId)?.Name ?? "" };
        if (docker() is not { Exists: true } api)
            return host;
        try
        {
            return host with
            {
                DockerId = (await api.InfoAsync(cancellation)).ID ?? "",
                Volumes = [.. ((await api.VolumesAsync(cancellation)).Volumes ?? []).Select(volume => volume.Name)
                    .Intersect(query.Volumes ?? [])],
                Containers =
                [
                    .. from entry in await api.AllContainersAsync(cancellation)
                       let labels = entry.Labels ?? []
                       where labels.GetValueOrDefault(ComposeLabels.Project) == query.Project
                           && !ComposeLabels.IsOneOff(labels)
                       // A link adds a name with a second slash.
                       select new ProjectContainer(entry.Id, entry.Names?.Find(name => name.LastIndexOf('/') == 0)?[1..] ?? entry.Id,
                           labels.GetValueOrDefault(ComposeLabels.Service, ""), host.Node, entry.Image ?? "", entry.State ?? "",
                           entry.Status ?? ""),
                ],
            };
        }
        catch (DockerException e)
        {
            return host with { Error = e.Message };
        }
    }

    private async Task<ProjectHost> OnAsync(Node node, ProjectQuery query, CancellationToken cancellation)
    {
        using var timeout = cancellation.WithTimeout(Timeout);
        try
        {
            if (node.Id == cluster.NodeId)
                return await HereAsync(query, timeout.Token);
            var route = NodeToNodeApi.ComposeProject;
            using var body = JsonBody.Of(query, route.Request!);
            using var response = await nodeHttp.PostAsync(HostPort.Of(node).ToUri(route.Target), body, timeout.Token);
            if (response.StatusCode == HttpStatusCode.NotFound)
                return new ProjectHost { Node = node.Name, Error = "it runs an earlier release" };
            var json = await response.EnsureSuccessStatusCode().Content.ReadAsByteArrayAsync(timeout.Token);
            var answer = JsonSerializer.Deserialize(json, route.Response!) ?? throw new JsonException("the answer is empty");
            return answer with { Node = node.Name };
        }
        catch (Exception e) when (e is HttpRequestException or IOException or JsonException
            || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            return new ProjectHost { Node = node.Name, Error = e is OperationCanceledException ? "it does not answer" : e.Reason() };
        }
    }
}
