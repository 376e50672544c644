using System.Net;
using System.Security.Authentication;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Federation;

/// <summary>Requests to another cluster's managers. The one that answered last is asked first.</summary>
/// <param name="name">For messages.</param>
/// <param name="secret">Null: the two are no peers yet.</param>
internal sealed class PeerClient(string name, HttpMessageHandler handler, IReadOnlyList<string> managers, string? secret) : IDisposable
{
    private const int MaxAnswerBytes = 64 << 20;
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(3), CommandTimeout = TimeSpan.FromSeconds(40);
    private readonly HttpClient _http = new(handler) { MaxResponseContentBufferSize = MaxAnswerBytes };
    private int _first;

    /// <summary>Whether a request failed because the peer did not accept the secret, or showed a certificate of an unknown CA.</summary>
    public static bool IsRefusal(Exception failure) => failure.InnerException is AuthenticationException;

    /// <exception cref="RegistryException">502: no manager answers, or one refuses or says what cannot be read.</exception>
    public async Task<TAnswer> PostAsync<TBody, TAnswer>(ApiOperation<TBody, TAnswer> operation, TBody body, CancellationToken cancel)
    {
        var json = JsonSerializer.SerializeToUtf8Bytes(body, operation.Request!);
        var (status, answer) = await SendAsync(HttpMethod.Post, operation.Target, json, false, cancel);
        Limits.Check("answer", answer.Length, RequestBody.MaxBytes, "bytes");
        if (status == HttpStatusCode.OK)
            return RequestBody.Parse(answer, operation.Response!, strict: false);
        var error = RequestBody.Parse(answer, OverlayNetJson.Default.ErrorBody, strict: false);
        throw Failure("peer-refuses", $"refused the request: {Plain(error.Message)}", $"in the peer cluster: {Plain(error.Remedy)}",
            status == HttpStatusCode.Forbidden ? new AuthenticationException(Plain(error.Message)) : null);
    }

    /// <param name="isCommand">A person's request: it may take long, and is not sent again once it may have arrived.</param>
    /// <exception cref="RegistryException">502: no manager answers.</exception>
    public async Task<(HttpStatusCode Status, byte[] Body)> SendAsync(HttpMethod method, string path, byte[] body, bool isCommand,
        CancellationToken cancel)
    {
        var (first, reason) = (_first, "");
        AuthenticationException? untrusted = null;
        foreach (var index in Enumerable.Range(first, managers.Count).Select(index => index % managers.Count))
        {
            using var request = new HttpRequestMessage(method, $"https://{managers[index]}{path}");
            request.Content = body.Length > 0 ? JsonBody.Of(body) : null;
            request.Headers.Authorization = secret is null ? null : new(PeerSecrets.Scheme, secret);
            using var timeout = cancel.WithTimeout(isCommand ? CommandTimeout : RequestTimeout);
            try
            {
                using var response = await _http.SendAsync(request, timeout.Token);
                reason = "the peer's managers have no majority";
                if (response.StatusCode == HttpStatusCode.ServiceUnavailable)
                    continue;
                _first = index;
                return (response.StatusCode, await response.Content.ReadAsByteArrayAsync(cancel));
            }
            catch (Exception e) when (e is HttpRequestException or OperationCanceledException or ObjectDisposedException
                && !cancel.IsCancellationRequested)
            {
                reason = e is HttpRequestException ? e.GetBaseException().Reason() : "the request timed out";
                untrusted ??= e.GetBaseException() as AuthenticationException;
                if (!isCommand || e is HttpRequestException { HttpRequestError: HttpRequestError.ConnectionError }
                    or OperationCanceledException { InnerException: TimeoutException })
                    continue;
                if (untrusted is not null)
                    break;
                _first = (index + 1) % managers.Count;
                throw Failure("peer-silent", $"did not answer at {managers[index]}: {Plain(reason)}",
                    "the command may have taken effect there, or still may; check that before you repeat it");
            }
        }
        throw Failure("peer-silent", $"is unreachable at {string.Join(", ", managers)}: {Plain(reason)}",
            "check that the peer's managers are running and that their API port (TCP 7373 by default) is reachable", untrusted);
    }

    public void Dispose() => _http.Dispose();

    /// <summary>Never 503: a worker would take that for this manager's own failure.</summary>
    public RegistryException Failure(string code, string what, string remedy, Exception? cause = null) =>
        new(StatusCodes.Status502BadGateway,
            new ErrorBody { Code = code, Field = "peer", Value = name, Message = $"peer {name} {what}", Remedy = remedy }, cause);

    /// <summary>A stranger's words end up on terminals.</summary>
    private static string Plain(string? text) => string.Concat(Limits.Shown(text ?? "").Where(character => !char.IsControl(character)));
}
