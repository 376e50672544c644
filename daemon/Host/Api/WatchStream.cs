using System.Buffers;
using System.IO.Pipelines;
using System.Text.Json;
using Microsoft.AspNetCore.Http.Features;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>
/// <c>GET /v1/watch</c>: the registry's changes one way and, if the agent asks for it, its heartbeats the other. That saves a manager one
/// connection for each node, and one request a second.
/// </summary>
internal static class WatchStream
{
    public static async Task AnswerAsync(ApiCall call)
    {
        var (from, context) = (call.Number("from"), call.Context);
        var copy = AgentGeneration.CopyOf(context.Request);
        if (copy is not null)
            await RefuseDivergedAsync(call, copy);
        var incarnation = call.Number("incarnation") ?? call.Current.Incarnation;
        // An open watch must not hold up the daemon's stop.
        using var ends = call.BeginStream();
        // An agent's copy without a history came through an earlier release, which drops the kinds of objects that it does not know.
        var isPartial = from < 0 || (context.Request.Headers.ContainsKey(Protocol.ManagersHeader)
            && string.IsNullOrEmpty(context.Request.Headers[Protocol.HistoryHeader]));
        var have = from < 0 ? copy?.Position.Revision : from;
        IAsyncEnumerable<ReadOnlyMemory<byte>> Lines(PendingKeepalive? keepalive) => call.Registry.Replica.Feed.ReadAsync(
            have < 0 ? null : have, incarnation, call.Services.Time, ends.Token, isPartial, keepalive, LastRevision);
        // A removed node learns of its removal, and of nothing after it. A demoted one opens its watch again, as a worker.
        long? LastRevision() => call.IsRevoked ? call.Registry.Replica.ChangedAt(Keys.RemovedNodePrefix + call.Caller.NodeId) : null;
        try
        {
            if (context.Request.Headers.Upgrade == Protocol.WatchWithHeartbeats
                && context.Features.Get<IHttpUpgradeFeature>() is { IsUpgradableRequest: true } upgrade)
            {
                context.Response.Headers.Upgrade = Protocol.WatchWithHeartbeats;
                var stream = await upgrade.UpgradeAsync();
                using var writing = new SemaphoreSlim(1);
                var keepalive = new PendingKeepalive();
                Task[] both =
                    [SendAsync(Lines(keepalive), stream, writing, ends.Token), ListenAsync(call, stream, writing, keepalive, ends.Token)];
                await Task.WhenAny(both);
                await ends.CancelAsync();
                await Task.WhenAll(both);
                return;
            }
            context.Response.ContentType = "application/x-ndjson";
            context.Features.Get<IHttpResponseBodyFeature>()?.DisableBuffering();
            await foreach (var line in Lines(null))
                await context.Response.BodyWriter.WriteAsync(line, ends.Token);
        }
        catch (Exception e) when (e is OperationCanceledException or IOException && ends.IsCancellationRequested)
        {
            // The watcher has gone, or the daemon stops: the stream just ends.
        }
    }

    /// <summary>Takes a heartbeat, whichever way it came.</summary>
    public static async Task<HeartbeatResponse> HearAsync(ApiCall call, HeartbeatRequest request)
    {
        call.MayActFor(request.NodeId);
        var answer = await call.Registry.Heartbeats.ReceiveAsync(request, call.Aborted, call.From);
        if (call.Context.Connection is { RemoteIpAddress: { } source } connection && !source.Equals(connection.LocalIpAddress)
            && !source.Equals(call.Current.Nodes.GetValueOrDefault(request.NodeId)?.Address))
            answer = answer with { SeenAddress = source };
        try
        {
            var trust = await call.Secrets.TrustAsync(call.Aborted);
            answer = answer with { Trust = trust.Hash, Issuer = trust.Signer };
        }
        catch (RegistryException)
        {
            // Without a majority a heartbeat is heard all the same.
        }
        return answer with { Stale = call.Registry.IsStale ? true : null, SummaryBehind = call.Registry.SummaryLag.IsTooLong };
    }

    private static Task RefuseDivergedAsync(ApiCall call, RegistryCopy copy) =>
        call.Current.Nodes.GetValueOrDefault(call.Caller.NodeId ?? "") is { } node && call.Manager.Part is { } manager
        && call.Context.Request.Headers.Upgrade == Protocol.WatchWithHeartbeats
            ? manager.Admission.AdmitAsync(call.Registry, node, copy, call.Aborted)
            : Task.CompletedTask;

    private static async Task SendAsync(IAsyncEnumerable<ReadOnlyMemory<byte>> pieces, Stream stream, SemaphoreSlim writing,
        CancellationToken cancel)
    {
        // A snapshot comes in pieces, and no answer may get between them.
        var inLine = false;
        await foreach (var piece in pieces)
        {
            if (!inLine)
                await writing.WaitAsync(cancel);
            await stream.WriteAsync(piece, cancel);
            inLine = !piece.Span.EndsWith((byte)'\n');
            if (!inLine)
                writing.Release();
        }
    }

    private static async Task ListenAsync(ApiCall call, Stream stream, SemaphoreSlim writing, PendingKeepalive keepalive,
        CancellationToken cancel)
    {
        // Zero-byte reads: no buffer is held while an agent says nothing.
        var reader = PipeReader.Create(stream, new StreamPipeReaderOptions(leaveOpen: true, useZeroByteReads: true));
        while (await reader.ReadAsync(cancel) is { IsCompleted: false, Buffer: { Length: <= RequestBody.MaxBytes } buffer })
        {
            while (buffer.PositionOf((byte)'\n') is { } end)
            {
                var answer = await AnswerToAsync(call, buffer.Slice(0, end).ToArray());
                keepalive.Pause = TimeSpan.FromMilliseconds(answer?.PauseMs ?? 0);
                var json = answer is null ? [] : JsonSerializer.SerializeToUtf8Bytes(answer, Default.HeartbeatResponse);
                await writing.WaitAsync(cancel);
                await stream.WriteAsync((byte[])[(byte)Protocol.HeartbeatAnswer, .. json, (byte)'\n', .. keepalive.Take()], cancel);
                writing.Release();
                buffer = buffer.Slice(buffer.GetPosition(1, end));
            }
            reader.AdvanceTo(buffer.Start, buffer.End);
        }
    }

    /// <returns>Null for a heartbeat that is refused.</returns>
    private static async Task<HeartbeatResponse?> AnswerToAsync(ApiCall call, byte[] line)
    {
        try
        {
            // Only for itself: the caller's role may have changed since the stream began.
            return JsonSerializer.Deserialize(line, Default.HeartbeatRequest) is { } request && request.NodeId == call.Caller.NodeId
                ? await HearAsync(call, request)
                : null;
        }
        catch (Exception e) when (e is RegistryException or JsonException)
        {
            return null;
        }
    }
}
