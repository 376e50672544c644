using System.Globalization;
using System.Text.Json.Nodes;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary>Gets each service's image onto its hosts: one that was built here is copied, and any other is pulled there.</summary>
internal sealed class ImageSupply(ComposeCli compose, ProjectNodes nodes)
{
    private readonly Dictionary<string, JsonNode?> _local = [];
    private readonly Dictionary<(string Node, string Image), string?> _ids = [];
    private readonly List<(string Node, ServiceConfig Service, bool IsCopy)> _fetches = [];
    private List<ServiceConfig> _builds = [];

    /// <summary>The steps of <see cref="FetchAsync"/>, for the plan.</summary>
    public IEnumerable<string> Steps => _builds.Select(service => $"image {service.Image}: build").Concat(
        _fetches.GroupBy(fetch => (fetch.Service.Image, fetch.IsCopy), fetch => fetch.Node)
            .Select(same => $"image {same.Key.Image}: {(same.Key.IsCopy ? "copy to" : "pull on")} {string.Join(", ", same)}"));

    /// <returns>Null: the host lacks it, or is about to get another.</returns>
    public string? IdOf(string node, string image) => _ids.GetValueOrDefault((node, image));

    /// <summary>Finds what is to be fetched. Unless it is a dry run, it builds first, which changes no node's containers.</summary>
    /// <param name="placed">The services by node.</param>
    /// <exception cref="CommandFailure">An image cannot be had.</exception>
    public async Task PlanAsync(ILookup<string, ServiceConfig> placed, bool rebuild, bool isDryRun, CancellationToken cancellation)
    {
        var services = placed.SelectMany(host => host).Distinct().ToList();
        await ReadLocalAsync(services, cancellation);
        _builds = services.FindAll(one => one.IsBuilt && (rebuild || one.PullPolicy == "build" || _local[one.Image] is null));
        if (_builds.Count > 0 && !isDryRun)
        {
            await compose.BuildAsync(_builds.Select(service => service.Key), cancellation);
            await ReadLocalAsync(_builds, cancellation);
            _builds = [];
        }
        var uses = placed.SelectMany(host => host.DistinctBy(service => service.Image), (host, service) => (Node: host.Key, service))
            .ToList();
        var remote = await ReadRemoteAsync(uses, cancellation);
        foreach (var ((node, service), there) in uses.Zip(remote))
        {
            var here = _local[service.Image];
            var isOwn = services.Exists(one => one.IsBuilt && one.Image == service.Image)
                || (here is not null && here["RepoDigests"] is not JsonArray { Count: > 0 });
            var isCurrent = isOwn
                ? !_builds.Exists(one => one.Image == service.Image) && (nodes[node].Url is null || Content(here) == Content(there))
                : there is not null && service.PullPolicy != "always";
            _ids[(node, service.Image)] = isCurrent ? (string?)there?["Id"] : null;
            if (isCurrent || (isOwn && nodes[node].Url is null))
                continue;
            var isCopy = isOwn || service.PullPolicy == "never";
            if (isCopy && _builds.Count == 0 && WhyNoCopy(node, service.Image) is { } reason)
                throw Missing(node, service.Image, reason);
            _fetches.Add((node, service, isCopy));
        }
    }

    /// <exception cref="CommandFailure">An image cannot be had.</exception>
    public async Task FetchAsync(CancellationToken cancellation)
    {
        await Task.WhenAll(_fetches.GroupBy(fetch => fetch.Node).Select(async host =>
        {
            var copies = new List<string>();
            foreach (var (node, service, isCopy) in host)
            {
                var pulled = isCopy ? null : await compose.TryPullAsync(nodes[node], service.Key, cancellation);
                // A host without access to the registry gets this host's image, unless the newest one is asked for.
                if (pulled is { ExitCode: not 0 } && (service.PullPolicy == "always" || WhyNoCopy(node, service.Image) is not null))
                    throw Missing(node, service.Image, DockerCli.Reason(pulled));
                if (pulled?.ExitCode != 0)
                    copies.Add(service.Image);
            }
            if (copies.Count > 0)
                await DockerCli.Local.CopyImagesAsync(copies, nodes[host.Key], cancellation);
        }));
        var fetched = _fetches.ConvertAll(fetch => (fetch.Node, fetch.Service));
        foreach (var ((node, service), image) in fetched.Zip(await ReadRemoteAsync(fetched, cancellation)))
            _ids[(node, service.Image)] = (string?)image?["Id"] ?? throw Missing(node, service.Image, "Docker does not list it");
    }

    /// <summary>An image's ID differs between Docker's two image stores.</summary>
    private static string? Content(JsonNode? image) => image is null ? null
        : string.Join(' ',
            new[] { image["RootFS"]?["Layers"], image["Config"]?["Cmd"], image["Config"]?["Entrypoint"], image["Config"]?["Env"] }
            .Select(part => part?.ToJsonString())
            .Append(DateTimeOffset.TryParse((string?)image["Created"], CultureInfo.InvariantCulture, out var at) ? Text.Number(at.UtcTicks)
                : ""));

    private string? WhyNoCopy(string node, string image) => _local[image] is not { } here ? "this host does not have it"
        : (string?)here["Architecture"] is { Length: > 0 } built && built != nodes.ArchitectureOf(node)
            ? $"this host's image is for {built}, and the node has {nodes.ArchitectureOf(node)}"
            : null;

    private static CommandFailure Missing(string node, string image, string reason) => new(ExitCodes.Failed,
        $"no container was changed: {node} cannot get the image {image}: {reason}",
        "check the image's name and 'docker login', or build it for that node");

    private async Task ReadLocalAsync(List<ServiceConfig> services, CancellationToken cancellation)
    {
        // An operator's machine may have Docker's client only.
        foreach (var image in services.Select(service => service.Image).Distinct())
            _local[image] = await DockerCli.Local.TryRunAsync(["image", "inspect", "--", image], cancellation) is { ExitCode: 0 } result
                ? JsonNode.Parse(result.Output)![0]
                : null;
    }

    /// <summary>One connection to a host at a time, because sshd refuses many at once.</summary>
    private async Task<List<JsonNode?>> ReadRemoteAsync(List<(string Node, ServiceConfig Service)> uses, CancellationToken cancellation)
    {
        var images = new JsonNode?[uses.Count];
        await Task.WhenAll(uses.Index().GroupBy(use => use.Item.Node).Select(async host =>
        {
            foreach (var (index, (node, service)) in host)
                images[index] = (await nodes[node].InspectAsync("image", [service.Image], cancellation)).FirstOrDefault();
        }));
        return [.. images];
    }
}
