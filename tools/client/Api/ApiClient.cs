using System.Net;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Api;

/// <summary>The daemon does not answer on its socket: it is dead, hung, or somewhere else.</summary>
internal sealed class DaemonUnreachable(string socket, string reason) : Exception($"the daemon does not answer on {socket}: {reason}")
{
    public string Socket { get; } = socket;

    /// <summary>It took the request and says nothing: it runs, and hangs or is busy.</summary>
    public bool IsSilent { get; init; }

    /// <summary>The daemon is on another host, so this host's kernel and files say nothing about it.</summary>
    public bool IsRemote { get; init; }
}

/// <summary>The daemon's HTTP API over its unix socket, on this host or through ssh.</summary>
internal sealed class ApiClient : IDisposable
{
    private const int LargeBodyBytes = 1 << 20;

    // Longer than any request of ours takes: a hung daemon must not hang its clients for good.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);
    private readonly HttpClient _http;
    private readonly string _socket;
    private readonly bool _isRemote;
    private TimeSpan _timeout;
    private bool _saidStale;

    /// <param name="dc">The peer that requests are for; null: this cluster.</param>
    /// <param name="remote">The node to connect to instead of the socket; null: none.</param>
    public ApiClient(string socket, TimeSpan? timeout = null, string? dc = null, SshHost? remote = null)
    {
        (_socket, _isRemote) = (remote?.Url ?? socket, remote is not null);
        _timeout = timeout ?? Timeout;
        var handler = UnixHttp.Handler(socket);
        if (remote is not null)
            handler.ConnectCallback = (_, cancellation) => SshConnection.OpenAsync(remote, cancellation);
        _http = new HttpClient(handler)
        {
            BaseAddress = new Uri("http://overlaynet"),
            Timeout = System.Threading.Timeout.InfiniteTimeSpan,
        };
        if (dc is not null)
            _http.DefaultRequestHeaders.Add(Protocol.DcHeader, Uri.EscapeDataString(dc));
        _http.DefaultRequestHeaders.Add(Protocol.Header, Protocol.Version.ToString(System.Globalization.CultureInfo.InvariantCulture));
    }

    /// <summary>Its requests are for a peer cluster, which answers only some routes.</summary>
    public bool IsForPeer => _http.DefaultRequestHeaders.Contains(Protocol.DcHeader);

    /// <summary>For what writes the whole registry: a large one on a slow disk takes minutes.</summary>
    public ApiClient WithLongTimeout()
    {
        _timeout = TimeSpan.FromMinutes(15);
        return this;
    }

    /// <exception cref="CommandFailure">The daemon refused.</exception>
    /// <exception cref="DaemonUnreachable">It does not answer.</exception>
    public async Task<TAnswer> CallAsync<TAnswer>(ApiOperation<NoBody, TAnswer> operation, CancellationToken cancellation) =>
        Parse(await SendAsync(operation, cancellation), operation.Response!);

    /// <inheritdoc cref="CallAsync{TAnswer}"/>
    public async Task<TAnswer> CallAsync<TBody, TAnswer>(ApiOperation<TBody, TAnswer> operation, TBody body,
        CancellationToken cancellation) => Parse(await SendAsync(operation, body, cancellation), operation.Response!);

    /// <summary>An object with its ETag, which is null if the daemon sends none.</summary>
    /// <inheritdoc cref="CallAsync{TAnswer}"/>
    public async Task<(byte[] Body, string? Tag)> GetTaggedAsync(ApiOperation operation, CancellationToken cancellation)
    {
        using var response = await ExchangeAsync(operation, null, HttpCompletionOption.ResponseContentRead, cancellation);
        return (await response.Content.ReadAsByteArrayAsync(cancellation), response.Headers.ETag?.Tag);
    }

    /// <summary>The answer as it is, with the fields that this program does not know.</summary>
    /// <inheritdoc cref="CallAsync{TAnswer}"/>
    public Task<byte[]> SendAsync(ApiOperation operation, CancellationToken cancellation) => ReadAsync(operation, null, cancellation);

    /// <inheritdoc cref="SendAsync(ApiOperation, CancellationToken)"/>
    public Task<byte[]> SendAsync<TBody, TAnswer>(ApiOperation<TBody, TAnswer> operation, TBody body, CancellationToken cancellation) =>
        ReadAsync(operation, JsonSerializer.SerializeToUtf8Bytes(body, operation.Request!), cancellation);

    /// <summary>The lines of a stream that ends when the daemon closes it.</summary>
    /// <inheritdoc cref="CallAsync{TAnswer}"/>
    public async IAsyncEnumerable<string> LinesAsync(ApiOperation operation, [EnumeratorCancellation] CancellationToken cancellation)
    {
        using var response = await ExchangeAsync(operation, null, HttpCompletionOption.ResponseHeadersRead, cancellation);
        var stream = await response.Content.ReadAsStreamAsync(cancellation);
        using var reader = new StreamReader(stream);
        while (true)
        {
            string? line;
            try
            {
                line = await reader.ReadLineAsync(cancellation);
            }
            catch (Exception e) when (e is IOException or HttpRequestException)
            {
                throw new DaemonUnreachable(_socket, "the connection closed in the middle of the response") { IsRemote = _isRemote };
            }
            if (line is null)
                yield break;
            if (line.Length > 0)
                yield return line;
        }
    }

    /// <summary>An answer that goes on until the daemon, or the token, ends it.</summary>
    /// <inheritdoc cref="CallAsync{TAnswer}"/>
    public async Task<Stream> OpenAsync(ApiOperation operation, CancellationToken cancellation)
    {
        const int buffer = 1 << 16;
        var response = await ExchangeAsync(operation, null, HttpCompletionOption.ResponseHeadersRead, cancellation);
        return new BufferedStream(new ApiStream(response, await response.Content.ReadAsStreamAsync(cancellation), cancellation), buffer);
    }

    public static T Parse<T>(byte[] body, JsonTypeInfo<T> type)
    {
        try
        {
            return JsonSerializer.Deserialize(body, type) ?? throw new JsonException("null");
        }
        catch (JsonException e)
        {
            throw new CommandFailure(ExitCodes.Failed, $"cannot parse the daemon's response: {e.Reason()}",
                "use the same version of overlaynet and overlaynetd");
        }
    }

    public void Dispose() => _http.Dispose();

    private async Task<byte[]> ReadAsync(ApiOperation operation, byte[]? body, CancellationToken cancellation)
    {
        using var response = await ExchangeAsync(operation, body, HttpCompletionOption.ResponseContentRead, cancellation);
        return await response.Content.ReadAsByteArrayAsync(cancellation);
    }

    private async Task<HttpResponseMessage> ExchangeAsync(ApiOperation operation, byte[]? body, HttpCompletionOption completion,
        CancellationToken cancellation)
    {
        using var request = operation.ToRequest();
        if (body is not null)
        {
            request.Content = JsonBody.Of(body);
            // The daemon can then refuse a body that is too large before it is sent.
            request.Headers.ExpectContinue = body.Length > LargeBodyBytes;
        }
        HttpResponseMessage response;
        using var limited = cancellation.WithTimeout(_timeout);
        try
        {
            response = await _http.SendAsync(request, completion, limited.Token);
        }
        catch (HttpRequestException e) when (e.InnerException is SocketException { SocketErrorCode: SocketError.AccessDenied })
        {
            // It may well be running: nothing can be said of it.
            throw new CommandFailure(ExitCodes.Failed, $"cannot open the daemon's socket {_socket}: permission denied",
                "run the command as root, for example with sudo");
        }
        catch (HttpRequestException e) when (e.InnerException is CommandFailure or DaemonUnreachable)
        {
            throw e.InnerException;
        }
        catch (HttpRequestException e)
        {
            throw new DaemonUnreachable(_socket, Reason(e.InnerException ?? e)) { IsRemote = _isRemote };
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new DaemonUnreachable(_socket, $"no answer within {_timeout.TotalSeconds:0} s") { IsSilent = true, IsRemote = _isRemote };
        }
        // Also before "not found": the object may exist in the current state.
        if (response.Headers.TryGetValues(Protocol.ReadHeader, out var read) && read.First() == "stale" && !_saidStale
            && (response.IsSuccessStatusCode || response.StatusCode == System.Net.HttpStatusCode.NotFound))
        {
            _saidStale = true;
            Console.Error.WriteLine(
                "overlaynet: stale: no quorum of managers is reachable, so this output comes from the node's cached state and may be " +
                    "out of date");
        }
        foreach (var warning in response.Headers.Warning.Where(warning => warning.Code == Protocol.OperatorWarning))
            Console.Error.WriteLine($"overlaynet: warning: {Printable.Line(warning.Text.Trim('"'))}");
        if (response.IsSuccessStatusCode)
            return response;
        using (response)
            throw await RefusalAsync(response, cancellation);
    }

    public static string Reason(Exception failure) => failure switch
    {
        SocketException { SocketErrorCode: SocketError.AddressNotAvailable } => "no such socket",
        SocketException { SocketErrorCode: SocketError.ConnectionRefused } => "connection refused",
        var other => other.Message,
    };

    private static async Task<CommandFailure> RefusalAsync(HttpResponseMessage response, CancellationToken cancellation)
    {
        var status = (int)response.StatusCode;
        var code = status is >= 400 and < 500 ? ExitCodes.BadInput : ExitCodes.Failed;
        if (await ErrorBody.ReadAsync(response, cancellation) is { } error)
            return new CommandFailure(code, error.Message, error.Remedy)
            {
                Code = error.Code,
                IsUnknownRoute = error.Code == ErrorCodes.UnknownRoute,
                IsUnavailable = response.StatusCode == HttpStatusCode.ServiceUnavailable,
            };
        return new CommandFailure(code, $"the daemon returned HTTP {status} {response.ReasonPhrase}",
            "use the same version of overlaynet and overlaynetd")
        {
            IsUnknownRoute = response.StatusCode is HttpStatusCode.NotFound or HttpStatusCode.MethodNotAllowed,
        };
    }
}
