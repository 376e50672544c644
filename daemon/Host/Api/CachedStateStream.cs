using System.Diagnostics;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>
/// <c>GET /v1/cached-state</c>: the cluster state that this node acts on, whole after each change, with a heartbeat in between. Unlike
/// <c>/v1/watch</c> it needs no manager, and it includes the containers that the node has attached without one.
/// </summary>
internal static class CachedStateStream
{
    // Sending a large cluster's state takes at most a tenth of a processor.
    private const int PauseFactor = 9;

    // 20 MB/s. Anything slower was time spent waiting for a processor. Pausing for that too would delay the next state for longer than
    // a capture holds a new container's packets.
    private const int MinBytesPerTick = 2;
    private static readonly TimeSpan Heartbeat = TimeSpan.FromSeconds(1), MaxManagerSilence = TimeSpan.FromSeconds(5);

    public static async Task AnswerAsync(ApiCall call, INodeControl daemon)
    {
        var follower = daemon.RequireMember().Follower;
        // Right after init or join, the first copy is still being sent.
        if (!follower.Synced)
            await follower.Confirmed.WaitAsync(MaxManagerSilence, call.Aborted).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!follower.Synced)
            throw Refuse.Unavailable("this node has not yet received the cluster state");
        var response = call.Context.Response;
        response.ContentType = "application/x-ndjson";
        using var ends = call.BeginStream();
        try
        {
            for (Snapshot? sent = null; ;)
            {
                var (changed, current, started) = (follower.Changed, follower.Current, Stopwatch.GetTimestamp());
                var line = JsonSerializer.SerializeToUtf8Bytes(new WatchMessage
                {
                    Incarnation = current.Incarnation,
                    Revision = current.Revision,
                    Stale = follower.Stale || follower.Silent > MaxManagerSilence ? true : null,
                    Snapshot = ReferenceEquals(current, sent) ? null : current.ToContract(),
                }, Default.WatchMessage);
                var ticks = Math.Min(Stopwatch.GetElapsedTime(started).Ticks, line.Length / MinBytesPerTick);
                var pause = TimeSpan.FromTicks(ticks * PauseFactor);
                sent = current;
                await response.Body.WriteAsync(line, ends.Token);
                await response.Body.WriteAsync("\n"u8.ToArray(), ends.Token);
                await response.Body.FlushAsync(ends.Token);
                await Task.Delay(pause < Heartbeat ? pause : Heartbeat, ends.Token);
                await changed.WaitAsync(Heartbeat, ends.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
        catch (OperationCanceledException) when (ends.IsCancellationRequested)
        {
            // The client has gone, or the daemon is stopping.
        }
    }
}
