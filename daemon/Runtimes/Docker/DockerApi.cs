using System.Net;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Docker did not do what was asked of it, or does not answer; the message is Docker's own.</summary>
internal sealed class DockerException(string message, HttpStatusCode? status = null) : Exception(message)
{
    /// <summary>Null: no answer.</summary>
    public HttpStatusCode? Status { get; } = status;
}

/// <summary>The Docker Engine API on its unix socket. Never called while Docker waits for an answer of ours: it may hold locks.</summary>
/// <remarks>Every method throws <see cref="DockerException"/>.</remarks>
internal sealed class DockerApi : IDisposable
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);
    private readonly string _path;
    private readonly HttpClient _http;

    public DockerApi(string path)
    {
        _path = path;
        var handler = UnixHttp.Handler(path);
        // A restarted dockerd leaves dead connections behind.
        handler.PooledConnectionIdleTimeout = TimeSpan.FromSeconds(10);
        _http = new HttpClient(handler)
        {
            BaseAddress = new Uri("http://docker/"),
            Timeout = System.Threading.Timeout.InfiniteTimeSpan,
        };
    }

    /// <summary>Whether there is a Docker on this host at all.</summary>
    public bool Exists => File.Exists(_path);

    public Task<DockerVersion> VersionAsync(CancellationToken cancellation) =>
        GetAsync("version", DockerJson.Default.DockerVersion, cancellation);

    public Task<List<DockerNetwork>> NetworksAsync(CancellationToken cancellation) =>
        GetAsync("networks", DockerJson.Default.ListDockerNetwork, cancellation);

    /// <summary>Running containers.</summary>
    public Task<List<DockerContainerEntry>> ContainersAsync(CancellationToken cancellation) =>
        GetAsync("containers/json", DockerJson.Default.ListDockerContainerEntry, cancellation);

    /// <summary>Stopped containers too.</summary>
    public Task<List<DockerListedContainer>> AllContainersAsync(CancellationToken cancellation) =>
        GetAsync("containers/json?all=1", DockerListJson.Default.ListDockerListedContainer, cancellation);

    /// <returns>Null when it is gone.</returns>
    public async Task<DockerContainer?> ContainerAsync(string id, CancellationToken cancellation)
    {
        try
        {
            return await GetAsync($"containers/{id}/json", DockerJson.Default.DockerContainer, cancellation);
        }
        catch (DockerException e) when (e.Status == HttpStatusCode.NotFound)
        {
            return null;
        }
    }

    public async Task CreateNetworkAsync(DockerNetworkCreate network, CancellationToken cancellation)
    {
        using var request = new HttpRequestMessage(
            HttpMethod.Post, "networks/create")
        { Content = JsonBody.Of(network, DockerJson.Default.DockerNetworkCreate) };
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

    /// <summary>Events of containers and networks from now on; ends when Docker does.</summary>
    public async IAsyncEnumerable<DockerEvent> EventsAsync(Action connected, [EnumeratorCancellation] CancellationToken cancellation)
    {
        const string filters = """{"type":["container","network"]}""";
        using var request = new HttpRequestMessage(HttpMethod.Get, $"events?filters={Uri.EscapeDataString(filters)}");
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

    private static DockerEvent? Event(string line)
    {
        try
        {
            return JsonSerializer.Deserialize(line, DockerJson.Default.DockerEvent);
        }
        catch (JsonException e)
        {
            throw new DockerException($"cannot parse a Docker event: {e.Reason()}");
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

    private async Task<T> GetAsync<T>(string path, JsonTypeInfo<T> type, CancellationToken cancellation)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, path);
        using var response = await SendAsync(request, HttpCompletionOption.ResponseContentRead, cancellation);
        try
        {
            return JsonSerializer.Deserialize(await response.Content.ReadAsByteArrayAsync(cancellation), type)!;
        }
        catch (JsonException e)
        {
            throw new DockerException($"cannot parse the Docker API's response for {path}: {e.Reason()}");
        }
    }

    private async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, HttpCompletionOption completion,
        CancellationToken cancellation)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        timeout.CancelAfter(Timeout);
        HttpResponseMessage response;
        try
        {
            response = await _http.SendAsync(request, completion, timeout.Token);
        }
        catch (HttpRequestException e)
        {
            throw new DockerException($"cannot reach the Docker API at {_path}: {(e.InnerException ?? e).Reason()}");
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new DockerException($"Docker API at {_path}: request {request.RequestUri} timed out after {Timeout.TotalSeconds:0} s");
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
