using System.Globalization;
using System.Net;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Sync;

/// <summary>
/// The agent's way to the registry: a manager's HTTP API over mutual TLS. The managers are asked in the order of
/// <see cref="ManagerSelector"/> until one answers that can.
/// </summary>
/// <param name="session">Asked before anything is written in the node's name; null: nobody is.</param>
public sealed class RegistryClient(HttpClient http, ManagerSelector selector, TimeProvider time, OwnSession? session = null)
    : IRegistryWriter
{
    // A manager may itself wait out an election before it answers.
    private static readonly TimeSpan MoveAfter = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan AttemptTimeout = TimeSpan.FromSeconds(8),
        HeartbeatTimeout = TimeSpan.FromSeconds(1.5), StoreJoinTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan StartPause = TimeSpan.FromMilliseconds(200), StreamedHeartbeatTimeout = TimeSpan.FromSeconds(1.25);
    private const int MaxStarts = 10, MaxPauseMs = 60_000;
    private long _lastAnswer;
    private volatile HeartbeatChannel? _heartbeats;

    /// <summary>Timestamp of the last answer of a manager that was no refusal; 0: none yet.</summary>
    public long LastAnswer => Volatile.Read(ref _lastAnswer);

    /// <summary>The <see cref="HeartbeatResponse.PauseMs"/> of the last answer. It extends every timeout for the managers.</summary>
    public TimeSpan Pause { get; private set; }

    /// <summary>Null where any daemon may write.</summary>
    public OwnSession? Session => session;

    public string NodeId => selector.ClientId;

    /// <summary>The same over other connections: those that are open show the certificate they were made with.</summary>
    /// <param name="generation">Gives a generation that is new enough although this node's copy may have a later one.</param>
    public RegistryClient Over(HttpClient other, Func<long?> generation) =>
        new(other, selector, time, session) { Known = Known, SufficientGeneration = generation };

    /// <summary>This node's copy of the registry. A manager that has lost part of it refuses the node's requests.</summary>
    public Func<Snapshot> Known { get; init; } = () => Snapshot.Empty;

    private Func<long?> SufficientGeneration { get; init; } = () => null;

    /// <exception cref="RegistryException">Refused, or no manager answers (503, code <c>no-manager</c>).</exception>
    public Task<(Endpoint Endpoint, long Revision)> CreateEndpointAsync(EndpointCreateRequest request, CancellationToken cancellation) =>
        SendAsync(EndpointsApi.Create, request, cancellation);

    /// <inheritdoc cref="CreateEndpointAsync"/>
    public Task<(Endpoint Endpoint, long Revision)> UpdateEndpointAsync(string id, EndpointUpdateRequest request,
        CancellationToken cancellation) =>
            SendAsync(EndpointsApi.Update.For(id), request, cancellation);

    /// <returns>A revision that has the change.</returns>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async Task<long> ChangeRegistrationsAsync(string nodeId, RegistrationChanges changes, CancellationToken cancellation) =>
        (await SendAsync(AgentsApi.ChangeRegistrations.For(nodeId), changes, cancellation)).Item2;

    /// <inheritdoc cref="CreateEndpointAsync"/>
    public Task<(Service Service, long Revision)> CreateServiceAsync(ServiceCreateRequest request, CancellationToken cancellation) =>
        SendAsync(ServicesApi.Create, request, cancellation);

    /// <inheritdoc cref="CreateEndpointAsync"/>
    public Task<(Network Network, long Revision)> CreateNetworkAsync(NetworkCreateRequest request, CancellationToken cancellation) =>
        SendAsync(NetworksApi.Create, request, cancellation);

    /// <inheritdoc cref="CreateEndpointAsync"/>
    public Task<(Network Network, long Revision)> UpdateNetworkAsync(string id, NetworkUpdateRequest request,
        CancellationToken cancellation) =>
            SendAsync(NetworksApi.Update.For(id), request, cancellation);

    /// <returns>The revision without the network; one that is gone already is fine.</returns>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public Task<long> DeleteNetworkAsync(string id, CancellationToken cancellation) =>
        DeleteAsync(NetworksApi.Remove.For(id), cancellation);

    /// <returns>The revision without the endpoint; one that is gone already is fine.</returns>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public Task<long> DeleteEndpointAsync(string id, CancellationToken cancellation) =>
        DeleteAsync(EndpointsApi.Remove.For(id), cancellation);

    /// <summary>Also asks for the node's session, where there is one to ask for.</summary>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async Task<HeartbeatResponse> HeartbeatAsync(HeartbeatRequest request, CancellationToken cancellation)
    {
        try
        {
            request = request with { Session = session?.Claim, Name = session?.Place?.Name, Address = session?.Place?.Address };
            var answer = await HeartbeatOnStreamAsync(request, cancellation)
                ?? (await SendUnaskedAsync(AgentsApi.Heartbeat.For(request.NodeId), request, cancellation, HeartbeatTimeout)).Item1;
            Pause = TimeSpan.FromMilliseconds(Math.Clamp(answer.PauseMs, 0, MaxPauseMs));
            session?.Heard(answer);
            return answer;
        }
        catch (RegistryException e)
        {
            session?.NotHeard(e);
            throw;
        }
    }

    /// <returns>Null: it has to go by a request of its own, which also finds another manager and brings the words of a refusal.</returns>
    private async Task<HeartbeatResponse?> HeartbeatOnStreamAsync(HeartbeatRequest request, CancellationToken cancellation)
    {
        if (_heartbeats is not { } channel || channel.Manager != selector.Order().FirstOrDefault())
            return null;
        using var timeout = cancellation.WithTimeout(StreamedHeartbeatTimeout, time);
        try
        {
            var answer = await channel.SendAsync(request, timeout.Token);
            if (answer is not null)
                Volatile.Write(ref _lastAnswer, time.GetTimestamp());
            return answer;
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            selector.Failed(channel.Manager);
            return null;
        }
    }

    /// <summary>Waits, for as long as a manager cares to, until it asks something else than in <paramref name="after"/>.</summary>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async Task<ProbeTasks> WaitForProbeTasksAsync(string nodeId, long after, CancellationToken cancellation)
    {
        await AdmitAsync(cancellation);
        return await GetAsync(AgentsApi.ProbeTasks.For(nodeId).With(("after", Names.Text(after))), cancellation);
    }

    /// <summary>A certificate of this node's present role.</summary>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async Task<CertificateResponse> CertificateAsync(string nodeId, string csr, CancellationToken cancellation) =>
        (await SendAsync(AgentsApi.Certificate.For(nodeId), new CertificateRequestBody { Csr = csr }, cancellation)).Item1;

    /// <summary>A place in the store, for this node as a manager.</summary>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async Task<StoreJoinResponse> JoinStoreAsync(StoreJoinRequest request, CancellationToken cancellation)
    {
        // The majority takes no heartbeat from a member with a later generation until that member has been rebuilt.
        var isAhead = SufficientGeneration() < Known().Incarnation;
        if (!isAhead || session is { IsCopy: true })
            await AdmitAsync(cancellation);
        return (await SendUnaskedAsync(ManagersApi.JoinStore, request, cancellation, StoreJoinTimeout)).Item1;
    }

    /// <summary>Leases and bids of a node's sets; ends when the manager closes it.</summary>
    /// <param name="after">The newest revision already seen; null: none.</param>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async IAsyncEnumerable<VipLeaseEvent> WatchLeasesAsync(string nodeId, long? after,
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        var watch = VipsApi.WatchLeases.With(("node", nodeId), ("after", after is { } revision ? Names.Text(revision) : null));
        using var response = await AskAsync(() => watch.ToRequest(), HttpCompletionOption.ResponseHeadersRead, cancellation);
        await ThrowIfRefusedAsync(response, cancellation);
        await using var stream = await response.Content.ReadAsStreamAsync(cancellation);
        using var reader = new StreamReader(stream);
        while (await reader.ReadLineAsync(cancellation) is { } line)
        {
            if (line.Length > 0)
                yield return JsonSerializer.Deserialize(line, OverlayNetJson.Default.VipLeaseEvent)!;
        }
    }

    /// <summary>The watch stream from a revision on; ends when the manager closes it, has lost its majority, or a better one is fit
    /// again.</summary>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    /// <param name="heard">Called whenever something arrives: a large message takes its time, and is no silence.</param>
    public async IAsyncEnumerable<WatchMessage> WatchAsync(long from, long incarnation, Action heard,
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        var path = ClusterApi.Watch.With(("from", Names.Text(from)), ("incarnation", Names.Text(incarnation))).Target;
        using var response = await AskAsync(
            () => new HttpRequestMessage(HttpMethod.Get, path)
            {
                Headers =
                {
                    { "Connection", "Upgrade" },
                    { "Upgrade", Protocol.WatchWithHeartbeats },
                    { Protocol.RevisionHeader, Known().Incarnation == 0 ? null : Names.Text(Known().Revision) },
                    { Protocol.HistoryHeader, Known().Position.History },
                    { Protocol.ConfigurationHeader, ClusterConfiguration.DigestOf(Known()) },
                    { Protocol.ManagersHeader, string.Join(' ', Known().Managers.Select(node => node.Name)) },
                },
            },
            HttpCompletionOption.ResponseHeadersRead, cancellation, isWatch: true);
        await ThrowIfRefusedAsync(response, cancellation);
        var manager = new Uri(response.RequestMessage!.RequestUri!, "/");
        var since = time.GetTimestamp();
        await using var stream = await response.Content.ReadAsStreamAsync(cancellation);
        using var reader = new StreamReader(stream);
        using var heartbeats = response.StatusCode == HttpStatusCode.SwitchingProtocols ? new HeartbeatChannel(manager, stream) : null;
        await foreach (var line in LinesAsync(reader, heard, cancellation))
        {
            if (line.Length == 0)
                continue;
            if (line[0] == Protocol.HeartbeatAnswer)
            {
                heartbeats?.Answered(line[1..]);
                continue;
            }
            var message = Read(line, manager);
            // Nobody reads answers while a snapshot is taken in, which can be long.
            _heartbeats = message.Snapshot is null ? heartbeats : null;
            yield return message;
            if (message.Stale == true)
            {
                // Another may have the majority. When none has, this goes round, and serves as before.
                selector.Failed(manager);
                yield break;
            }
            if (message.Snapshot is null && message.Changes is null
                && time.GetElapsedTime(since) > MoveAfter && selector.Order()[0] is var better && better != manager)
            {
                since = time.GetTimestamp();
                if (await IsFitAsync(better, cancellation))
                    yield break;
                selector.Failed(better);
            }
        }
    }

    private static async IAsyncEnumerable<string> LinesAsync(StreamReader reader, Action heard,
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        const int chunk = 1 << 15;
        var buffer = new char[chunk];
        var line = new StringBuilder();
        int read;
        while ((read = await reader.ReadAsync(buffer, cancellation)) > 0)
        {
            heard();
            var start = 0;
            for (int end; (end = Array.IndexOf(buffer, '\n', start, read - start)) >= 0; start = end + 1)
            {
                line.Append(buffer, start, end - start);
                yield return line.ToString();
                line.Clear();
            }
            line.Append(buffer, start, read - start);
        }
        if (line.Length > 0)
            yield return line.ToString();
    }

    /// <exception cref="RegistryException">A manager of a newer release says what this one has no words for.</exception>
    private WatchMessage Read(string line, Uri manager)
    {
        try
        {
            return JsonSerializer.Deserialize(line, OverlayNetJson.Default.WatchMessage)!;
        }
        catch (JsonException e)
        {
            selector.Failed(manager);
            throw new RegistryException(StatusCodes.Status502BadGateway, new ErrorBody
            {
                Code = "not-understood",
                Message = $"this daemon ({Protocol.Release}) cannot parse the response from manager {manager.Authority}: {e.Reason()}",
                Remedy = "upgrade this node to the manager's release; DNS and service VIPs keep working from cached state",
            }, e);
        }
    }

    private async Task<bool> IsFitAsync(Uri manager, CancellationToken cancellation)
    {
        using var timeout = cancellation.WithTimeout(HeartbeatTimeout, time);
        try
        {
            using var response = await http.GetAsync(new Uri(manager, NodesApi.Show.For(NodeId).Target), timeout.Token);
            return response.IsSuccessStatusCode && Distance(response) is null && !IsBehind(response)
                && response.Headers.TryGetValues(Protocol.ReadHeader, out var read) && read.First() == "fresh";
        }
        catch (Exception e) when (e is HttpRequestException || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            return false;
        }
    }

    /// <summary>Passes a request of this node's API on to a manager and gives its answer as it is.</summary>
    /// <param name="wait">How long the request itself asks the manager to wait.</param>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async Task<HttpResponseMessage> ForwardAsync(Func<HttpRequestMessage> request, CancellationToken cancellation,
        TimeSpan wait = default)
    {
        using (var first = request())
        {
            if (first.Method != HttpMethod.Get)
                await AdmitAsync(cancellation);
        }
        return await AskAsync(
            () =>
            {
                var forwarded = request();
                forwarded.Headers.Add(Protocol.ForwardedHeader, "1");
                return forwarded;
            },
            HttpCompletionOption.ResponseHeadersRead, cancellation, AttemptTimeout + wait);
    }

    private Task AdmitAsync(CancellationToken cancellation) => session?.AdmitAsync(cancellation) ?? Task.CompletedTask;

    private async Task<long> DeleteAsync(ApiOperation operation, CancellationToken cancellation)
    {
        await AdmitAsync(cancellation);
        using var response = await AskAsync(() => operation.ToRequest(), HttpCompletionOption.ResponseContentRead, cancellation);
        if (response.StatusCode == HttpStatusCode.NotFound)
            return 0;
        await ThrowIfRefusedAsync(response, cancellation);
        return RevisionOf(response);
    }

    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async Task<TAnswer> GetAsync<TAnswer>(ApiOperation<NoBody, TAnswer> operation, CancellationToken cancellation) =>
        (await SendUnaskedAsync(operation, null, cancellation)).Item1;

    /// <summary>Sends a change in this node's name, once its session is confirmed.</summary>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async Task<(TAnswer Answer, long Revision)> SendAsync<TBody, TAnswer>(ApiOperation<TBody, TAnswer> operation, TBody body,
        CancellationToken cancellation)
    {
        await AdmitAsync(cancellation);
        return await SendUnaskedAsync(operation, body, cancellation);
    }

    private async Task<(TAnswer, long)> SendUnaskedAsync<TBody, TAnswer>(ApiOperation<TBody, TAnswer> operation, TBody? body,
        CancellationToken cancellation, TimeSpan? attempt = null)
    {
        var json = body is null ? null : JsonSerializer.SerializeToUtf8Bytes(body, operation.Request!);
        using var response = await AskAsync(() => operation.ToRequest(json is null ? null : JsonBody.Of(json)),
            HttpCompletionOption.ResponseContentRead, cancellation, attempt);
        await ThrowIfRefusedAsync(response, cancellation);
        var answer = operation.Response is { } type
            ? JsonSerializer.Deserialize(await response.Content.ReadAsByteArrayAsync(cancellation), type)
            : default;
        return (answer!, RevisionOf(response));
    }

    /// <remarks>Every call of an agent may be made twice: objects carry ids that the caller chose.</remarks>
    private async Task<HttpResponseMessage> AskAsync(Func<HttpRequestMessage> make, HttpCompletionOption completion,
        CancellationToken cancellation, TimeSpan? attempt = null, bool isWatch = false)
    {
        for (var starts = 0; ; starts++)
        {
            try
            {
                return await AskOnceAsync(make, completion, attempt, isWatch, cancellation);
            }
            catch (RegistryException e) when (starts < MaxStarts
                && e.InnerException is HttpRequestException
                {
                    HttpRequestError: HttpRequestError.SecureConnectionError
                    or HttpRequestError.ResponseEnded
                })
            {
                // It took the connection and let it go: a manager that is just starting, or on its way down.
                DaemonInstruments.RegistryRetries.Add(1);
                await Task.Delay(StartPause, time, cancellation);
            }
        }
    }

    private async Task<HttpResponseMessage> AskOnceAsync(Func<HttpRequestMessage> make, HttpCompletionOption completion,
        TimeSpan? attempt, bool isWatch, CancellationToken cancellation)
    {
        Exception? last = null;
        HttpResponseMessage? refusal = null;
        var managers = isWatch ? selector.OrderForWatch() : selector.Order();
        foreach (var manager in managers)
        {
            using var request = make();
            request.RequestUri = new Uri(manager, request.RequestUri!);
            request.Headers.Add(Protocol.Header, Protocol.Version.ToString(CultureInfo.InvariantCulture));
            request.Headers.Add(Protocol.GenerationHeader, Names.Text(SufficientGeneration() ?? Known().Incarnation));
            if (Traces.Current?.Id is { } trace)
                request.Headers.TryAddWithoutValidation("traceparent", trace);
            request.Version = HttpVersion.Version11;
            using var timeout = cancellation.WithTimeout(attempt ?? AttemptTimeout, time);
            try
            {
                var response = await http.SendAsync(request, completion, timeout.Token);
                refusal?.Dispose();
                refusal = null;
                // The others may be of another release: managers are upgraded one after the other.
                if (Distance(response) is { } version)
                {
                    selector.Failed(manager);
                    last = new HttpRequestException($"the manager uses protocol version {version}, " +
                        $"but this node uses version {Protocol.Version}");
                    // It says so itself, and what to do.
                    if (IsGranted(response))
                        response.Dispose();
                    else
                        refusal = response;
                    continue;
                }
                // A node without a snapshot cannot tell which of the managers has the generation that it joined.
                if (response.StatusCode == HttpStatusCode.ServiceUnavailable
                    || (response.StatusCode == HttpStatusCode.Gone && (IsBehind(response) || Known().Nodes.IsEmpty)))
                {
                    selector.Failed(manager, IsBehind(response));
                    DaemonInstruments.RegistryRetries.Add(1);
                    refusal = response;
                    continue;
                }
                selector.Succeeded(manager);
                if (IsGranted(response))
                    Volatile.Write(ref _lastAnswer, time.GetTimestamp());
                return response;
            }
            catch (Exception e) when (e is HttpRequestException
                || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
            {
                last = e;
                DaemonInstruments.RegistryRetries.Add(1);
                selector.Failed(manager);
            }
        }
        if (refusal is not null)
            return refusal;
        throw new RegistryException((int)HttpStatusCode.ServiceUnavailable, new ErrorBody
        {
            Code = "no-manager",
            Message = $"no manager answers " +
                $"({string.Join(", ", managers.Select(m => m.Authority))}): {(last?.InnerException ?? last)?.Reason()}",
            Remedy = "bring a manager back, or check 'overlaynet status'; DNS and service VIPs keep working from cached state",
        }, last);
    }

    /// <summary>The manager has an older registry than this node, so another manager may know better.</summary>
    private bool IsBehind(HttpResponseMessage response) => response.Headers.TryGetValues(Protocol.GenerationHeader, out var values)
        && long.TryParse(values.First(), CultureInfo.InvariantCulture, out var generation) && generation < Known().Incarnation;

    /// <returns>The version of a manager that is too far from ours to be understood; null: it is not.</returns>
    private static int? Distance(HttpResponseMessage response) =>
        response.Headers.TryGetValues(Protocol.Header, out var values)
        && int.TryParse(values.First(), NumberStyles.None, CultureInfo.InvariantCulture, out var version) && !Protocol.Understands(version)
            ? version
            : null;

    private static bool IsGranted(HttpResponseMessage response) =>
        response.IsSuccessStatusCode || response.StatusCode == HttpStatusCode.SwitchingProtocols;

    private static async Task ThrowIfRefusedAsync(HttpResponseMessage response, CancellationToken cancellation)
    {
        if (IsGranted(response))
            return;
        var error = await ErrorBody.ReadAsync(response, cancellation);
        throw new RegistryException((int)response.StatusCode, error ?? new ErrorBody
        {
            Code = "unexpected-answer",
            Message = $"the manager answered with HTTP status {(int)response.StatusCode} {response.ReasonPhrase}",
        });
    }

    private static long RevisionOf(HttpResponseMessage response) =>
        response.Headers.TryGetValues(Protocol.RevisionHeader, out var values)
        && long.TryParse(values.First(), NumberStyles.None, CultureInfo.InvariantCulture, out var revision)
            ? revision
            : 0;
}
