using System.Diagnostics;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Sources;

/// <summary>What other nodes are asked for.</summary>
/// <param name="Query">Of <c>/v1/nodes/ID/capture</c>, without its limits.</param>
/// <param name="Megabytes">What each node sends at most.</param>
internal sealed record NodeRequest(string Query, int Megabytes)
{
    public const int DefaultMegabytes = 256;

    /// <summary>The daemons' limit for one capture.</summary>
    public TimeSpan MaxDuration { get; init; } = TimeSpan.FromHours(1);
}

/// <summary>
/// The capture on another node, relayed by both daemons. It is requested again if it fails, until it has reached a limit.
/// </summary>
internal sealed class NodeSource(ApiClient api, Node node, NodeRequest request, PacketDecoder decoder, CancellationToken closed)
    : ICaptureSource
{
    // The daemon does not send the chunk that would pass the limit.
    private const long ChunkBytes = 1 << 16;
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(500);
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
        var path = $"/v1/nodes/{Text.Escape(node.Id)}";
        var seconds = (long)Math.Max(1, Math.Ceiling((request.MaxDuration - _running.Elapsed).TotalSeconds));
        var megabytes = Math.Max(1, request.Megabytes - _bytes / 1_000_000);
        try
        {
            var clock = await api.GetAsync($"{path}/clock", OverlayNetJson.Default.ClockOffset, closed);
            var input = await api.OpenAsync(
                $"{path}/capture{request.Query}&seconds={Text.Number(seconds)}&megabytes={Text.Number(megabytes)}", closed);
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
        if (_opened is null && Failure is null && !TryOpenAsync().GetAwaiter().GetResult())
            Lose(feed, Failure!.Message);
        while (!end.IsRequested || _opened is not null)
        {
            if (_opened is null && !Reopen(feed))
                continue;
            var problem = Read(feed, end);
            if (end.IsRequested && problem is null)
                return;
            if (LimitReached() is { } limit)
            {
                Report(feed, limit, $"the capture on {node.Name} has ended: {limit.Message}");
                return;
            }
            Lose(feed, problem ?? "its daemon ended the capture");
        }
    }

    public Finding Lost(string reason) => CaptureNotice.Warning(CaptureNotice.PointLost, node.Name,
        $"this node's packets are missing for all or part of the capture: {reason}", "check the node with 'overlaynet node ls'");

    private static void Report(SourceFeed feed, Finding notice, string line) => feed.Tell(listener =>
    {
        listener.Say(line);
        listener.Notice(notice);
    });

    private void Lose(SourceFeed feed, string reason) => Report(feed, Lost(reason), $"the capture on {node.Name} has ended: {reason}");

    private bool Reopen(SourceFeed feed)
    {
        // Nothing from before the pause will come, so the other sources need not wait.
        feed.Reach(WallClock.Nanoseconds + (long)RetryPause.TotalNanoseconds);
        Thread.Sleep(RetryPause);
        if (!TryOpenAsync().GetAwaiter().GetResult())
            return false;
        feed.Tell(listener => listener.Say($"the capture on {node.Name} has started"));
        return true;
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

    private Finding? LimitReached() => _bytes + ChunkBytes >= request.Megabytes * 1_000_000L
        ? CaptureNotice.Warning(CaptureNotice.Limit, node.Name, $"it reached the --node-limit of {Text.Number(request.Megabytes)} MB",
            "raise --node-limit, or capture less with --snap or --filter")
        : _running.Elapsed >= request.MaxDuration
        ? CaptureNotice.Warning(CaptureNotice.Limit, node.Name, "it reached the limit of one hour for a capture on another node",
            "for a longer capture, run 'overlaynet capture --write' on that node")
        : null;
}
