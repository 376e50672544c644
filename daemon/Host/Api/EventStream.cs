using System.Globalization;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>An event log over HTTP: one JSON object a line.</summary>
internal static class EventStream
{
    /// <summary>The kept events that are asked for, and with <c>follow</c> those to come.</summary>
    public static async Task AnswerAsync(ApiCall call, EventLog events)
    {
        var kept = Kept(call.Query("since"), events);
        var response = call.Context.Response;
        response.ContentType = "application/x-ndjson";
        foreach (var entry in kept)
            await LineAsync(response, entry, call.Aborted);
        await response.Body.FlushAsync(call.Aborted);
        if (!call.Flag("follow"))
            return;
        // An open stream must not hold up the daemon's stop.
        using var ends = call.BeginStream();
        try
        {
            await foreach (var entry in events.FollowAsync(kept.Count > 0 ? kept[^1].Sequence : events.Last, ends.Token))
            {
                await LineAsync(response, entry, ends.Token);
                await response.Body.FlushAsync(ends.Token);
            }
        }
        catch (OperationCanceledException) when (ends.IsCancellationRequested)
        {
            // The follower has gone, or the daemon stops.
        }
    }

    internal static IReadOnlyList<ClusterEvent> Kept(string? since, EventLog events)
    {
        if (since is null)
            return events.Since(0);
        if (long.TryParse(since, NumberStyles.None, CultureInfo.InvariantCulture, out var sequence))
            return events.Since(sequence);
        return Durations.Parse(since, null) is { Ticks: >= 0 } duration
            ? events.Since(TimeProvider.System.GetUtcNow() - duration)
            : throw Refuse.Invalid("invalid-query", "since", since, "it is neither a sequence number nor a duration",
                "give an event's sequence number, or a duration such as 30s, 10m, 2h or 1d");
    }

    internal static async Task LineAsync(HttpResponse response, ClusterEvent entry, CancellationToken cancellation) =>
        await response.Body.WriteAsync(
            new ReadOnlyMemory<byte>([.. JsonSerializer.SerializeToUtf8Bytes(entry, Default.ClusterEvent), (byte)'\n']), cancellation);
}
