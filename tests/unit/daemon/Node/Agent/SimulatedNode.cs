using System.IO.Pipelines;
using System.Net;
using System.Text.Json;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;
using OverlayNet.UnitTests.Kernel.Loops;

namespace OverlayNet.UnitTests.Daemon.Agent;

internal enum ManagerLink
{
    Up,
    Down,

    /// <summary>Writes are committed, but nothing comes back.</summary>
    LosesAnswers,
}

/// <summary>A node's follower, journal and reserve, connected to a real registry by a link that the test controls.</summary>
internal sealed class SimulatedNode(ClusterRegistry registry, string id, TimeProvider time) : HttpMessageHandler
{
    /// <summary>A namespace that exists.</summary>
    public const string Netns = "/proc/self/ns/net";

    private static readonly Uri Address = new("https://192.0.2.1:7373");
    private readonly TempDirectory _directory = new();
    private CancellationTokenSource _stop = new();
    private Task _running = Task.CompletedTask;

    public string Id => id;
    public ManagerLink Link { get; set; }
    public SnapshotFollower Follower { get; private set; } = null!;
    public EndpointParts Parts { get; private set; } = null!;

    /// <summary>Starts the daemon, or kills it and starts it again. The snapshot on disk may lag.</summary>
    public async Task StartAsync()
    {
        await StopAsync();
        _stop = new();
        var client = new RegistryClient(new HttpClient(this, disposeHandler: false),
            new ManagerSelector(() => [Address], id, () => Address, time), time);
        Follower = new SnapshotFollower(client, new SnapshotFile(_directory.Path), time, NullLogger<SnapshotFollower>.Instance);
        Follower.Load();
        Parts = new EndpointParts(id, _directory.Path, client, Follower, () => Link == ManagerLink.Up, time);
        _running = Follower.Loops.Concat([Parts.Committer.Loop, Parts.Reserve.Loop]).RunAsync(_stop.Token, time);
        await Eventually.True(() => Follower.Synced);
    }

    public async Task StopAsync()
    {
        await _stop.CancelAsync();
        await _running;
    }

    /// <summary>Waits until the node has the registry's newest revision, also on disk, and its journal is empty.</summary>
    public async Task SettleAsync()
    {
        await Eventually.True(() => Parts.Journal.Pending.Count == 0 && Follower.Committed.Revision == registry.Current.Revision);
        Follower.Save();
        await Parts.Reserve.ReconcileAsync(default);
    }

    /// <summary>Starts a container as Docker does: addresses first, the rest later.</summary>
    public async Task<Endpoint> StartDockerAsync(string endpointId, string name, IPAddress? ip = null)
    {
        var request = Request(endpointId, $"docker-{endpointId}") with { Labels = new() { [RuntimeLabels.DockerEndpoint] = "" } };
        var (lease, _) = await Parts.Writer.CreateAsync(request with { Ip = ip?.ToString() }, default);
        return (await Parts.Writer.UpdateAsync(lease.Id, new() { Name = name, Netns = Netns, State = EndpointState.Healthy })).Endpoint;
    }

    /// <summary>Starts a container as CNI and netavark do: with the same endpoint id each time.</summary>
    public async Task<Endpoint> StartNamedAsync(string name, IPAddress? ip = null) => (await Parts.Writer.CreateAsync(
        Request($"{id}-{name}", name) with { Ip = ip?.ToString(), Netns = Netns, RestartName = name }, default)).Endpoint;

    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        var (link, path) = (Link, request.RequestUri!.AbsolutePath.Split('/'));
        cancellationToken.ThrowIfCancellationRequested();
        if (link == ManagerLink.Down)
            throw new HttpRequestException("connection refused");
        var response = new HttpResponseMessage { RequestMessage = request };
        if (path[2] == "watch")
        {
            var pipe = new Pipe();
            Supervisor.Begin("simulated watch", id, () => WatchAsync(pipe.Writer, _stop.Token));
            response.Content = new StreamContent(pipe.Reader.AsStream());
            return response;
        }
        try
        {
            var body = request.Content is null ? [] : await request.Content.ReadAsByteArrayAsync(cancellationToken);
            var (json, revision) = await WriteAsync(request.Method.Method, path, body, cancellationToken);
            response.Headers.Add(Protocol.RevisionHeader, Names.Text(revision));
            response.Content = new StringContent(json);
        }
        catch (RegistryException e)
        {
            response.StatusCode = (HttpStatusCode)e.Status;
            response.Content = new StringContent(JsonSerializer.Serialize(e.Error, OverlayNetJson.Default.ErrorBody));
        }
        return link == ManagerLink.Up ? response : throw new HttpRequestException("connection reset");
    }

    protected override void Dispose(bool disposing)
    {
        _stop.Dispose();
        _directory.Dispose();
        base.Dispose(disposing);
    }

    private EndpointCreateRequest Request(string endpointId, string name) =>
        new() { Id = endpointId, Name = name, NodeId = id, Network = "net" };

    private async Task<(string Json, long Revision)> WriteAsync(string method, string[] path, byte[] body, CancellationToken cancel)
    {
        var json = OverlayNetJson.Default;
        if (path[^1] == "reserve")
            return ("[]", (await registry.Reserves.ChangeAsync(id, JsonSerializer.Deserialize(body, json.ReserveRequest)!, cancel))
                .Revision);
        var written = await ((method, path[2]) switch
        {
            ("POST", "nodes") => registry.Endpoints.CommitAsync(JsonSerializer.Deserialize(body, json.Endpoint)!, id, cancel),
            ("POST", _) => registry.Endpoints.CreateAsync(JsonSerializer.Deserialize(body, json.EndpointCreateRequest)!, id, cancel),
            ("PATCH", _) => registry.Endpoints.UpdateAsync(path[3], null, JsonSerializer.Deserialize(body, json.EndpointUpdateRequest)!, id,
                cancel),
            _ => registry.Endpoints.RemoveAsync(path[3], null, id, cancel),
        });
        return (JsonSerializer.Serialize(written.Value, json.Endpoint), written.Revision);
    }

    private async Task WatchAsync(PipeWriter stream, CancellationToken stop)
    {
        var (sent, flush) = (-1L, default(FlushResult));
        while (!stop.IsCancellationRequested && !flush.IsCompleted)
        {
            await Task.Delay(2, CancellationToken.None);
            var current = registry.Current;
            if (current.Revision == sent || Link != ManagerLink.Up)
                continue;
            sent = current.Revision;
            var message = new WatchMessage { Incarnation = current.Incarnation, Revision = sent, Snapshot = current.ToContract() };
            byte[] line = [.. JsonSerializer.SerializeToUtf8Bytes(message, OverlayNetJson.Default.WatchMessage), (byte)'\n'];
            flush = await stream.WriteAsync(line, CancellationToken.None);
        }
        await stream.CompleteAsync();
    }
}
