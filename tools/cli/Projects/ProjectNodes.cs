using System.Collections.Concurrent;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary>The Docker of each node that a project needs.</summary>
internal sealed class ProjectNodes
{
    private readonly Dictionary<string, DockerCli> _dockers;
    private readonly Dictionary<string, string> _architectures = [];
    private readonly ConcurrentDictionary<(string Node, string Path), Task<bool?>> _paths = [];
    private readonly RegistrySnapshot _snapshot;

    /// <param name="urls">From the Compose file.</param>
    /// <param name="remote">How the daemon is reached; null: it is on this host.</param>
    /// <exception cref="CommandFailure">A URL is invalid.</exception>
    public ProjectNodes(RegistrySnapshot snapshot, ProjectHosts found, IReadOnlyList<MapEntry> urls, SshHost? remote)
    {
        (_snapshot, Found) = (snapshot, found);
        _dockers = snapshot.Nodes.ToDictionary(node => node.Name, node => new DockerCli(node.Name,
            node.Name != found.LocalNode ? UrlOf(remote?.User, $"{node.Address}", null)
            : remote is null ? null
            : UrlOf(remote.User, remote.Host, remote.Port)));
        foreach (var (place, node, value) in urls)
        {
            var url = (value as TextNode)?.Text ?? "";
            if (!_dockers.ContainsKey(node))
                throw new CommandFailure(ExitCodes.BadInput, $"{place}: there is no node '{node}'", "use a name from 'overlaynet node ls'");
            _dockers[node] =
                new DockerCli(node, url.StartsWith("unix:///", StringComparison.Ordinal) ? url : SshHost.Parse($"{place}:", url).Url);
        }
    }

    public ProjectHosts Found { get; }

    public DockerCli this[string node] => _dockers[node];

    /// <summary>As images name it. Known for the nodes that were checked.</summary>
    public string ArchitectureOf(string node) => _architectures[node];

    /// <summary>Refuses to go on without a node that had containers of the project, unless the operator has drained it.</summary>
    /// <param name="set">The project's name in the registry.</param>
    /// <exception cref="CommandFailure">Such a node does not answer.</exception>
    public void RequireAnswers(string set, TextWriter warnings)
    {
        var services = _snapshot.Services.Where(service => ExistingCluster.SetOf(service.Labels) == set).Select(one => one.Id).ToHashSet();
        var used = _snapshot.Endpoints.Where(endpoint => endpoint.Served().Any(services.Contains)).Select(one => one.NodeId).ToHashSet();
        foreach (var host in Found.Hosts.Where(host => host.Error is not null))
        {
            if (_snapshot.Nodes.Any(node => node.Name == host.Node && used.Contains(node.Id)
                && node.Availability != NodeAvailability.Drain))
                throw new CommandFailure(ExitCodes.Failed,
                    $"nothing was changed: {host.Node} has containers of the project, but cannot be asked: {host.Error}",
                    $"bring it back, or go on without it after 'overlaynet node drain {host.Node}'");
            warnings.WriteLine(
                $"warning: {host.Node} is left out: {host.Error}; if it has containers of the project, run this again later");
        }
    }

    /// <summary>Connects to the nodes that have containers of the project, and inspects those.</summary>
    public async Task<List<Container>> ReadContainersAsync(CancellationToken cancellation)
    {
        var hosts = Found.Hosts.Where(host => host.Containers.Count > 0).ToList();
        await CheckAsync(hosts.Select(host => host.Node), cancellation);
        var found = await Task.WhenAll(hosts.Select(async host =>
            (await this[host.Node].InspectAsync("container", [.. host.Containers.Select(container => container.Id)], cancellation))
            .Select(inspection => Container.Of(host.Node, inspection))));
        return [.. found.SelectMany(host => host.OrderBy(one => one.Name.Length).ThenBy(one => one.Name, StringComparer.Ordinal))];
    }

    /// <summary>One after the other, because ssh may ask a question for each.</summary>
    /// <exception cref="CommandFailure">A node's Docker cannot be reached, or another one answers in its place.</exception>
    public async Task CheckAsync(IEnumerable<string> nodes, CancellationToken cancellation)
    {
        foreach (var node in nodes.Where(node => !_architectures.ContainsKey(node)))
        {
            var docker = this[node];
            var result = await docker.TryRunAsync(["info", "--format", "{{.Architecture}} {{.ID}}"], cancellation);
            var remedy = $"make '{docker.Typed} info' work, or give another URL for {node} under 'x-overlaynet.hosts' in the Compose file";
            // Some releases exit with 0 although they have no answer.
            if (result.ExitCode != 0 || result.Output.Trim().Split(' ', 2) is not [var architecture, var id])
                throw new CommandFailure(ExitCodes.Failed,
                    $"nothing was changed: cannot reach Docker on {node}: {DockerCli.Reason(result)}", remedy);
            if (id != Found.Hosts.Single(host => host.Node == node).DockerId)
                throw new CommandFailure(ExitCodes.Failed,
                    $"nothing was changed: '{docker.Typed}' reaches another Docker than that of {node}",
                    $"check DOCKER_HOST and 'docker context ls', or give the URL of {node} under 'x-overlaynet.hosts' in the Compose file");
            _architectures[node] = architecture switch { "x86_64" => "amd64", "aarch64" => "arm64", _ => architecture };
        }
    }

    /// <returns>Null: that Docker has not answered.</returns>
    public Task<bool?> HasPathAsync(string node, string path, CancellationToken cancellation) =>
        _paths.GetOrAdd((node, path), _ => ProbePathAsync(node, path, cancellation));

    /// <summary>Docker checks a container's mounts before its image, so this needs no shell on the host and creates nothing.</summary>
    private async Task<bool?> ProbePathAsync(string node, string path, CancellationToken cancellation)
    {
        const string image = "overlaynet.invalid/absent";
        var mount = $"type=bind,\"source={path.Replace("\"", "\"\"", StringComparison.Ordinal)}\",target=/path";
        var error = (await this[node].TryRunAsync(["create", "--pull", "never", "--mount", mount, image], cancellation)).Error;
        return error.Contains("path does not exist", StringComparison.Ordinal) ? false
            : error.Contains(image, StringComparison.Ordinal) ? true
            : null;
    }

    private static string UrlOf(string? user, string host, int? port) => $"ssh://{(user is null ? "" : $"{Uri.EscapeDataString(user)}@")}" +
        $"{(Prefixes.ParseAddress(host)?.AddressFamily == AddressFamily.InterNetworkV6 ? $"[{host}]" : host)}" +
        (port is { } number ? $":{Text.Number(number)}" : "");
}
