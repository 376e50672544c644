using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Findings;
using OverlayNet.Tools.Capture.Live;
using OverlayNet.Tools.Capture.Selections;
using OverlayNet.Tools.Capture.Sources;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture;

/// <summary>Which packets the user has asked for.</summary>
internal sealed record CaptureRequest(CaptureTarget Target, string? Filter, IReadOnlyList<string> Read, IReadOnlyList<string> On)
{
    public int? NodeMegabytes { get; init; }

    public bool WithoutApi { get; init; }

    public bool Waits { get; init; }
}

/// <summary>Puts a capture together: the cluster state and its follower, the sources, and the session.</summary>
/// <param name="readDisk">This node's ID and last cluster state, for when its daemon does not answer.</param>
internal sealed class CaptureRun(ApiClient api, CaptureOptions options, Func<(string? NodeId, RegistrySnapshot? Snapshot)> readDisk)
{
    private const int DefaultApiPort = 7373;

    /// <returns>The exit code.</returns>
    /// <exception cref="CommandFailure">The request is invalid, or the capture cannot run.</exception>
    public async Task<int> RunAsync(CaptureRequest request, TextWriter output, TextWriter error, CancellationToken cancellation)
    {
        var isLive = request.Read.Count == 0;
        var filter = string.IsNullOrWhiteSpace(request.Filter) ? null : new CaptureFilter(request.Filter, isLive);
        var follower = new ClusterFollower(api);
        var (nodeId, cluster) = await ReadClusterAsync(follower, isLive, cancellation);
        var vxlanPort = cluster is null ? PacketDecoder.IanaVxlanPort : TunnelPort.Of(cluster.Latest.Snapshot, nodeId!);
        // A capture that is sent to another node must not capture itself.
        var pick = new PickOptions(new PacketDecoder(vxlanPort), filter, !request.WithoutApi && request.On.Count == 0 ? []
            : cluster?.Latest.Snapshot.Nodes.Select(node => node.ApiPort).ToHashSet() ?? [DefaultApiPort]);
        using var closed = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        using var screen = new CaptureScreen(output, error);
        try
        {
            var input = !isLive ? Files(request.Read, pick, screen)
                : cluster is null ? throw new CommandFailure(ExitCodes.Failed, "cannot capture: this node is not a member of a cluster",
                    "join a cluster first, give the daemon's state directory with --state, or read a capture file with --read")
                : await LiveAsync(request, new LiveOptions(request.Target, nodeId!, null, options.SnapLength, vxlanPort, request.Waits),
                    pick,
                    cluster, error, closed.Token);
            var context = new RuleContext(cluster, filter, vxlanPort);
            using var session = new CaptureSession(options, context, screen);
            if (cluster is not null && (isLive || input.Sources.Any(source => source.MayFallSilent)))
                _ = follower.FollowAsync(cluster, isReachable => screen.Say(isReachable
                    ? "overlaynetd is answering; following the cluster's changes again"
                    : "overlaynetd is not answering; capturing by the last known cluster state"), closed.Token);
            return session.Run(input, cancellation);
        }
        finally
        {
            await closed.CancelAsync();
        }
    }

    private async Task<CaptureInput> LiveAsync(CaptureRequest request, LiveOptions local, PickOptions pick, ClusterHistory cluster,
        TextWriter error, CancellationToken closed) => request.On.Count == 0
        ? new CaptureInput([new LiveSource(local, pick, cluster)], IsLive: true)
        : await new CaptureOnNodes(api, cluster, local, pick, closed).OpenAsync(request.On, request.NodeMegabytes, error.WriteLine);

    private CaptureInput Files(IReadOnlyList<string> paths, PickOptions pick, CaptureScreen screen)
    {
        if (paths.Count(path => path == "-") > 1)
            throw new CommandFailure(ExitCodes.BadInput, "--read '-' is given more than once", "standard input can be read only once");
        var files = paths.Select(path => new FileSource(path, pick, paths.Count)).ToList();
        CaptureSink.Protect(options, files.Select(file => (file.Name, file.Path)));
        // As in 'cat FILE | overlaynet capture --read - --write FILE'.
        if (options.Write is not (null or "-") && files.Find(file => file.MayFallSilent) is { } stream)
            CaptureSink.Protect(options, ProcessTable.FilesReadByPipeline().Select(path => (stream.Name, path)));
        var bytes = files.Sum(file => file.Length);
        // A terminal that shows the packets has no place for it.
        var progress = !Console.IsErrorRedirected && (!options.Lines || Console.IsOutputRedirected) ? screen.Progress : null;
        return new CaptureInput(files, IsLive: false)
        {
            Tick = () =>
            {
                progress?.Show(files.Sum(file => file.Position), bytes, $"of {Text.Number(bytes / 1_000_000)} MB");
                return [];
            },
        };
    }

    /// <summary>From the daemon, or from its disk when it does not answer; nulls when neither knows a cluster.</summary>
    private async Task<(string? NodeId, ClusterHistory? Cluster)> ReadClusterAsync(ClusterFollower follower, bool isNeeded,
        CancellationToken cancellation)
    {
        try
        {
            var status = await api.CallAsync(DaemonApi.Status, cancellation);
            return status.NodeId is { } id ? (id, await follower.ReadAsync(cancellation)) : default;
        }
        catch (Exception e) when (e is DaemonUnreachable || (e is CommandFailure && !isNeeded))
        {
            return readDisk() is ({ } id, { } snapshot) ? (id, new ClusterHistory(snapshot, WallClock.Nanoseconds, isCurrent: false))
                : default;
        }
    }
}
