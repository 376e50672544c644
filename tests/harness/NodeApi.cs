using System.Globalization;
using System.Net;
using System.Net.Http.Json;
using System.Text.Json.Nodes;
using OverlayNet.Kernel;

namespace OverlayNet.TestHarness;

/// <param name="Revision">At which a write can be seen, or of the registry that answered a read; 0 when there is none.</param>
public sealed record ApiAnswer(HttpStatusCode Status, JsonNode? Body, long Revision)
{
    /// <summary>"fresh", "stale", or empty.</summary>
    public required string Read { get; init; }
}

/// <summary>The API of a node's daemon, without the start of a program for each request.</summary>
public sealed class NodeApi : IDisposable
{
    private readonly HttpClient _http;

    /// <param name="timeout">Of a call; null: 20 s.</param>
    public NodeApi(ClusterNode node, TimeSpan? timeout = null)
    {
        Node = node;
        _http = new HttpClient(UnixHttp.Handler(node.Socket))
        {
            BaseAddress = new Uri("http://localhost"),
            Timeout = timeout ?? TimeSpan.FromSeconds(20),
        };
    }

    public ClusterNode Node { get; }

    /// <returns>With the revision of the registry that answered; 0 when there is none.</returns>
    /// <exception cref="HttpRequestException">The daemon does not run, or has refused.</exception>
    public (JsonNode Body, long Revision) Get(string path)
    {
        var (status, body, revision) = SendAsync(HttpMethod.Get, path).GetAwaiter().GetResult();
        return status == HttpStatusCode.OK
            ? (body!, revision)
            : throw new HttpRequestException($"GET {path} at {Node.Name}: {(int)status} {body?.ToJsonString()}");
    }

    public async Task<ApiAnswer> SendAsync(HttpMethod method, string path, JsonNode? body = null)
    {
        using var request = new HttpRequestMessage(method, path);
        if (body is not null)
            request.Content = JsonContent.Create(body);
        using var response = await _http.SendAsync(request);
        var text = await response.Content.ReadAsStringAsync();
        var revision = response.Headers.TryGetValues(OverlayNet.Contracts.Protocol.RevisionHeader, out var header)
            ? long.Parse(header.First(), CultureInfo.InvariantCulture)
            : 0;
        return new ApiAnswer(response.StatusCode, text.Length == 0 ? null : JsonNode.Parse(text), revision)
        {
            Read = response.Headers.TryGetValues("X-OverlayNet-Read", out var read) ? read.First() : "",
        };
    }

    /// <summary>For answers that are not JSON.</summary>
    public string GetText(string path) => _http.GetStringAsync(path).GetAwaiter().GetResult();

    /// <summary>The lines of a stream, as they come.</summary>
    public async IAsyncEnumerable<string> LinesAsync(
        string path, [System.Runtime.CompilerServices.EnumeratorCancellation] CancellationToken cancel)
    {
        using var response = await _http.GetAsync(path, HttpCompletionOption.ResponseHeadersRead, cancel);
        if (!response.IsSuccessStatusCode)
            yield break;
        using var reader = new StreamReader(await response.Content.ReadAsStreamAsync(cancel));
        while (await reader.ReadLineAsync(cancel) is { } line)
        {
            if (line.Length > 0)
                yield return line;
        }
    }

    public Task<ApiAnswer> CreateNetworkAsync(string name, string subnet) =>
        SendAsync(HttpMethod.Post, "/v1/networks", new JsonObject { ["name"] = name, ["subnet"] = subnet, ["allowOverlap"] = true });

    public void Dispose() => _http.Dispose();
}
