using System.Diagnostics;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Sources;

/// <summary>What other nodes are asked for.</summary>
/// <param name="Query">Of <c>/v1/nodes/ID/capture</c>, without its limits.</param>
/// <param name="Megabytes">What each node sends at most.</param>
internal sealed record NodeRequest((string Name, string? Value)[] Query, int Megabytes, Func<Node, bool> IsMember)
{
    public const int DefaultMegabytes = 256;

    // The daemon does not send the chunk that would pass the limit.
    private const long ChunkBytes = 1 << 16;

    /// <summary>The daemons' limit for one capture.</summary>
    public static readonly TimeSpan MaxDuration = TimeSpan.FromHours(1);

    /// <returns>Null: no limit explains why the node's stream has ended.</returns>
    public Finding? LimitReached(string node, long bytes, TimeSpan elapsed) => bytes + ChunkBytes >= Megabytes * 1_000_000L
        ? CaptureNotice.Warning(CaptureNotice.Limit, node, $"it reached the --node-limit of {Text.Number(Megabytes)} MB",
            "raise --node-limit, or capture less with --snap or --filter")
        : elapsed >= MaxDuration
        ? CaptureNotice.Warning(CaptureNotice.Limit, node, "it reached the limit of one hour for a capture on another node",
            "for a longer capture, run 'overlaynet capture --write' on that node")
        : null;
}

/// <summary>
/// The capture on another node, relayed by both daemons. It is requested again if it fails, until it has reached a limit.
/// </summary>
internal sealed class NodeSource(ApiClient api, Node node, NodeRequest request, PacketDecoder decoder, CancellationToken closed)
    : ICaptureSource
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(500), MaxJoinTime = TimeSpan.FromSeconds(10);
    private readonly Stopwatch _running = Stopwatch.StartNew();
    private long _bytes;
    private (NodeStream Stream, Stream Input)? _opened;

    public string Name => node.Name;

    public bool MayFallSilent => true;

    /// <summary>Why the last attempt to open it failed.</summary>
    public CommandFailure? Failure { get; private set; }

    /// <summary>About the node's clock; null until it has been opened.</summary>
    public string? Comment => _opened?.Stream.Comment;

    /// <summary>The node starts to capture. What it sends waits in the connection until <see cref="Run"/>.</summary>
    public async Task<bool> TryOpenAsync()
    {
        var seconds = (long)Math.Max(1, Math.Ceiling((NodeRequest.MaxDuration - _running.Elapsed).TotalSeconds));
        var megabytes = Math.Max(1, request.Megabytes - _bytes / 1_000_000);
        try
        {
            var clock = await api.CallAsync(NodesApi.Clock.For(node.Id), closed);
            var capture = NodesApi.Capture.For(node.Id).With(request.Query);
            var input = await api.OpenAsync(capture.With(("seconds", Text.Number(seconds)), ("megabytes", Text.Number(megabytes))), closed);
            (_opened, Failure) = ((new NodeStream(node.Name, clock, decoder), input), null);
        }
        catch (Exception e) when (e is CommandFailure or DaemonUnreachable)
        {
            (_opened, Failure) = (null, e as CommandFailure ?? new CommandFailure(ExitCodes.Failed, e.Message, "start overlaynetd"));
        }
        return _opened is not null;
    }

    public void Run(SourceFeed feed, CaptureEnd end)
    {
        // One that failed at the start has been reported. One that has not been tried has just joined.
        var isOpen = _opened is not null || Reopen(feed, end, Failure is null ? null : Lost(Failure.Message));
        while (isOpen)
        {
            var problem = Read(feed, end);
            if (end.IsRequested && problem is null)
                return;
            var limit = request.LimitReached(node.Name, _bytes, _running.Elapsed);
            var reason = limit?.Message ?? problem ?? "its daemon ended the capture";
            feed.Tell(listener => listener.Say($"the capture on {node.Name} has ended: {reason}"));
            if (limit is not null)
                feed.Tell(listener => listener.Notice(limit));
            isOpen = limit is null && Reopen(feed, end, Lost(reason));
        }
    }

    public Finding Lost(string reason) => CaptureNotice.Warning(CaptureNotice.PointLost, node.Name,
        $"this node's packets are missing for all or part of the capture: {reason}", "check the node with 'overlaynet node ls'");

    /// <param name="loss">Reported unless the node turns out to have left the cluster; null: the node is new.</param>
    /// <returns>False: the capture has ended, or the node has left.</returns>
    private bool Reopen(SourceFeed feed, CaptureEnd end, Finding? loss)
    {
        var waiting = Stopwatch.StartNew();
        while (!end.IsRequested && request.IsMember(node) && _opened is null)
        {
            // Nothing from before the pause will come, so the other sources need not wait.
            feed.Reach(WallClock.Nanoseconds + (long)RetryPause.TotalNanoseconds);
            Thread.Sleep(RetryPause);
            if (!TryOpenAsync().GetAwaiter().GetResult() && waiting.Elapsed > MaxJoinTime)
                loss ??= Lost(Failure!.Message);
        }
        var notice = !request.IsMember(node)
            ? CaptureNotice.Info(CaptureNotice.PointLost, node.Name, "it left the cluster during the capture")
            : loss ?? CaptureNotice.Info(CaptureNotice.Late, node.Name, "it joined during the capture, so its first packets are missing");
        feed.Tell(listener => listener.Notice(notice));
        if (_opened is not null)
            feed.Tell(listener => listener.Say($"the capture on {node.Name} has started"));
        return _opened is not null;
    }

    /// <returns>Null: the stream ended properly.</returns>
    private string? Read(SourceFeed feed, CaptureEnd end)
    {
        var (stream, input) = _opened!.Value;
        try
        {
            stream.Read(input, feed, end);
            return null;
        }
        catch (Exception e) when (e is IOException or CaptureFileException or HttpRequestException)
        {
            return e is CaptureFileException { BreaksOff: true } ? "the stream was cut off" : e.Reason();
        }
        finally
        {
            input.Dispose();
            (_opened, _bytes) = (null, _bytes + stream.BytesRead);
        }
    }
}
