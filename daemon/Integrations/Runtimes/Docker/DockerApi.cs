using System.Net;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Docker did not do what was asked of it, or does not answer; the message is Docker's own.</summary>
internal sealed class DockerException(string message, HttpStatusCode? status = null) : Exception(message)
{
    /// <summary>Null: no answer.</summary>
    public HttpStatusCode? Status { get; } = status;

    /// <summary>The request was accepted but not answered in time, as while dockerd starts.</summary>
    public bool TimedOut { get; init; }
}

/// <summary>
/// The Docker Engine API on a unix socket of Docker or podman. While the runtime waits for our driver, it may hold a container's lock.
/// </summary>
/// <remarks>Every method throws <see cref="DockerException"/>.</remarks>
internal sealed class DockerApi : IDisposable
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);
    private readonly string _path;
    private readonly HttpClient _http;

    /// <param name="product">The runtime's name, for messages.</param>
    public DockerApi(string path, string product = "Docker")
    {
        (_path, Product) = (path, product);
        var handler = UnixHttp.Handler(path);
        // A restarted dockerd leaves dead connections behind.
        handler.PooledConnectionIdleTimeout = TimeSpan.FromSeconds(10);
        _http = new HttpClient(handler)
        {
            BaseAddress = new Uri("http://docker/"),
            Timeout = System.Threading.Timeout.InfiniteTimeSpan,
        };
    }

    public string Product { get; }

    /// <summary>Whether the socket exists.</summary>
    public bool Exists => File.Exists(_path);

    public Task<DockerVersion> VersionAsync(CancellationToken cancellation) =>
        GetAsync("version", DockerJson.Default.DockerVersion, cancellation);

    public Task<DockerInfo> InfoAsync(CancellationToken cancellation) => GetAsync("info", DockerJson.Default.DockerInfo, cancellation);

    public Task<DockerVolumes> VolumesAsync(CancellationToken cancellation) =>
        GetAsync("volumes", DockerJson.Default.DockerVolumes, cancellation);

    public Task<List<DockerNetwork>> NetworksAsync(CancellationToken cancellation) =>
        GetAsync("networks", DockerJson.Default.ListDockerNetwork, cancellation);

    /// <summary>The IDs of <see cref="MembersAsync"/>.</summary>
    public async Task<IEnumerable<string>> EndpointsAsync(string networkId, CancellationToken cancellation) =>
        (await MembersAsync(networkId, cancellation)).Select(member => member.EndpointID).OfType<string>();

    /// <summary>A network's endpoints on this host. Docker takes no container's lock for this.</summary>
    public async Task<IEnumerable<DockerNetworkMember>> MembersAsync(string networkId, CancellationToken cancellation)
    {
        try
        {
            var network = await GetAsync($"networks/{networkId}", DockerJson.Default.DockerNetworkMembers, cancellation);
            return (network.Containers ?? []).Values;
        }
        catch (DockerException e) when (e.Status == HttpStatusCode.NotFound)
        {
            return [];
        }
    }

    /// <summary>Running containers.</summary>
    public Task<List<DockerContainerEntry>> ContainersAsync(CancellationToken cancellation) =>
        GetAsync("containers/json", DockerJson.Default.ListDockerContainerEntry, cancellation);

    /// <summary>Containers that podman is stopping. Docker does not have this state, and podman 5 refuses it as a filter.</summary>
    public async Task<List<DockerContainerEntry>> StoppingContainersAsync(CancellationToken cancellation) =>
        (await AllContainersAsync(cancellation)).FindAll(container => container.IsStopping());

    public Task<List<DockerContainerEntry>> AllContainersAsync(CancellationToken cancellation) =>
        GetAsync("containers/json?all=true", DockerJson.Default.ListDockerContainerEntry, cancellation);

    /// <summary>Containers in any state whose name contains this one.</summary>
    public Task<List<DockerContainerEntry>> ContainersNamedAsync(string name, CancellationToken cancellation) =>
        GetAsync($"containers/json?all=true&filters={Uri.EscapeDataString($$"""{"name":["{{name}}"]}""")}",
            DockerJson.Default.ListDockerContainerEntry, cancellation);

    /// <returns>Null: no container has this full id.</returns>
    public async Task<DockerContainer?> ContainerAsync(string id, CancellationToken cancellation)
    {
        try
        {
            // The API also finds containers by name and by a prefix of the id.
            var container = await GetAsync($"containers/{Uri.EscapeDataString(id)}/json", DockerJson.Default.DockerContainer, cancellation);
            return container.Id == id ? container : null;
        }
        catch (DockerException e) when (e.Status == HttpStatusCode.NotFound)
        {
            return null;
        }
    }

    /// <summary>Only for podman: the id of the pod whose namespaces a container holds; null: it is no infra container.</summary>
    public async Task<string?> PodOfInfraAsync(string id, CancellationToken cancellation) =>
        await GetAsync($"v4.0.0/libpod/containers/{Uri.EscapeDataString(id)}/json", DockerJson.Default.PodmanContainer, cancellation)
            is { IsInfra: true } infra ? infra.Pod : null;

    /// <summary>Only for podman: a pod as Kubernetes YAML. It may wait while the pod starts.</summary>
    public async Task<string> PodManifestAsync(string pod, CancellationToken cancellation)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, $"v4.0.0/libpod/generate/kube?names={Uri.EscapeDataString(pod)}");
        using var response = await SendAsync(request, HttpCompletionOption.ResponseContentRead, cancellation);
        return await response.Content.ReadAsStringAsync(cancellation);
    }

    public Task CreateNetworkAsync(DockerNetworkCreate network, CancellationToken cancellation) =>
        PostAsync("networks/create", network, DockerJson.Default.DockerNetworkCreate, cancellation);

    public async Task PostAsync<T>(string path, T body, JsonTypeInfo<T> type, CancellationToken cancellation)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, path) { Content = JsonBody.Of(body, type) };
        using var response = await SendAsync(request, HttpCompletionOption.ResponseContentRead, cancellation);
    }

    /// <summary>One that is gone already is fine.</summary>
    public async Task RemoveNetworkAsync(string id, CancellationToken cancellation)
    {
        using var request = new HttpRequestMessage(HttpMethod.Delete, $"networks/{id}");
        try
        {
            using var response = await SendAsync(request, HttpCompletionOption.ResponseContentRead, cancellation);
        }
        catch (DockerException e) when (e.Status == HttpStatusCode.NotFound)
        {
            // As wanted.
        }
    }

    /// <summary>Events of containers and networks; ends when the runtime does.</summary>
    /// <param name="since">Begin with the events since then that the runtime still has; null: only new events.</param>
    public async IAsyncEnumerable<DockerEvent> EventsAsync(DateTimeOffset? since, Action connected,
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        const string filters = """{"type":["container","network"]}""";
        var replay = since is { } start ? FormattableString.Invariant($"&since={start.ToUnixTimeSeconds()}") : "";
        using var request = new HttpRequestMessage(HttpMethod.Get, $"events?filters={Uri.EscapeDataString(filters)}{replay}");
        using var response = await SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancellation);
        connected();
        await using var stream = await response.Content.ReadAsStreamAsync(cancellation);
        using var reader = new StreamReader(stream);
        while (await LineAsync(reader, cancellation) is { } line)
        {
            if (line.Length > 0 && Event(line) is { } entry)
                yield return entry;
        }
    }

    public void Dispose() => _http.Dispose();

    private DockerEvent? Event(string line)
    {
        try
        {
            return JsonSerializer.Deserialize(line, DockerJson.Default.DockerEvent);
        }
        catch (JsonException e)
        {
            throw new DockerException($"cannot parse a {Product} event: {e.Reason()}");
        }
    }

    private static async Task<string?> LineAsync(StreamReader reader, CancellationToken cancellation)
    {
        try
        {
            return await reader.ReadLineAsync(cancellation);
        }
        catch (Exception e) when (e is IOException or HttpRequestException)
        {
            // It ended in the middle, as at a kill.
            return null;
        }
    }

    public async Task<T> GetAsync<T>(string path, JsonTypeInfo<T> type, CancellationToken cancellation)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, path);
        using var response = await SendAsync(request, HttpCompletionOption.ResponseContentRead, cancellation);
        try
        {
            return JsonSerializer.Deserialize(await response.Content.ReadAsByteArrayAsync(cancellation), type)!;
        }
        catch (JsonException e)
        {
            throw new DockerException($"cannot parse the {Product} API's response for {path}: {e.Reason()}");
        }
    }

    private async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, HttpCompletionOption completion,
        CancellationToken cancellation)
    {
        using var timeout = cancellation.WithTimeout(Timeout);
        HttpResponseMessage response;
        try
        {
            response = await _http.SendAsync(request, completion, timeout.Token);
        }
        catch (HttpRequestException e)
        {
            throw new DockerException($"cannot reach the {Product} API at {_path}: {(e.InnerException ?? e).Reason()}");
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new DockerException($"{Product} API at {_path}: request {request.RequestUri} timed out after {Timeout.TotalSeconds:0} s")
            {
                TimedOut = true,
            };
        }
        if (response.IsSuccessStatusCode)
            return response;
        using (response)
        {
            var text = await response.Content.ReadAsStringAsync(cancellation);
            throw new DockerException(MessageOf(text) ?? $"{(int)response.StatusCode} {response.ReasonPhrase}", response.StatusCode);
        }
    }

    private static string? MessageOf(string text)
    {
        try
        {
            return JsonSerializer.Deserialize(text, DockerJson.Default.DockerError)?.Message;
        }
        catch (JsonException)
        {
            return null;
        }
    }
}
