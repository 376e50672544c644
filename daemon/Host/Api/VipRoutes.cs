using System.Text.Json;
using Microsoft.AspNetCore.Http.Features;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>A manager's routes for floating VIPs: the objects for people, the leases for agents.</summary>
internal static class VipRoutes
{
    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        new("GET", "/v1/vips", Access.Read, "List floating VIPs",
            call => call.AnswerAsync(
                [.. call.Current.Vips.Values.WithLabels(call, vip => vip.Labels).OrderBy(vip => vip.Name, StringComparer.Ordinal)],
                Default.ListFloatingVip), null, Default.ListFloatingVip, Query: [LabelFilter.Parameter]),
        new("POST", "/v1/vips", Access.Manage, "Create a floating VIP", CreateAsync, Default.VipCreateRequest, Default.FloatingVip,
            StatusCodes.Status201Created),
        new("GET", "/v1/vips/{ref}", Access.Read, "Show a floating VIP",
            call => call.AnswerAsync(Resolve.Vip(call.Current, call.Route("ref")), Default.FloatingVip), null, Default.FloatingVip),
        new("PATCH", "/v1/vips/{ref}", Access.Manage, "Update a floating VIP in place", UpdateAsync, Default.VipUpdateRequest,
            Default.FloatingVip),
        new("DELETE", "/v1/vips/{ref}", Access.Manage, "Remove a floating VIP", RemoveAsync, null, Default.FloatingVip),
        new("POST", "/v1/vips/{ref}/move", Access.Manage, "Move a floating VIP to another node", MoveAsync,
            Default.VipMoveRequest, Default.FloatingVip),
        new("GET", "/v1/vips/{ref}/risks", Access.Read, "List the single nodes whose loss would drop a floating VIP",
            call =>
            {
                var snapshot = call.Current;
                return call.AnswerAsync(VipRisks.Of(snapshot, Resolve.Vip(snapshot, call.Route("ref"))), Default.ListVipRisk);
            }, null, Default.ListVipRisk),

        new("GET", "/v1/vip-holders", Access.Read, "List the node that holds each floating VIP, with the lease number",
            call => call.AnswerAsync([.. call.Current.VipHolders.Values.OrderBy(holder => holder.Set, StringComparer.Ordinal)],
                Default.ListVipHolder), null, Default.ListVipHolder),

        new("GET", "/v1/vip-leases", Access.OwnNode, "Stream the leases and takeover requests of a node's floating VIPs as JSON lines",
            WatchAsync,
            null, Default.VipLeaseEvent, ContentType: "application/x-ndjson",
            Query: [new("node", "id of the node"), new("after", "last cluster state revision that the client has; default: none")]),
        new("GET", "/v1/vip-leases/{set}", Access.Read, "Show a floating VIP's lease (quorum read)", async call => await call.AnswerAsync(
            await call.Registry.VipLeases.ReadAsync(call.Route("set"), call.Aborted), Default.VipLeaseReading), null,
                Default.VipLeaseReading),
        new("PUT", "/v1/vip-leases/{set}", Access.OwnNode, "Internal: write a floating VIP's lease (compare-and-swap on its revision)",
            CommitAsync, Default.VipLeaseCommit, Default.VipLeaseCommitted, Quiet: true),
        new("POST", "/v1/vip-leases/{set}/bids", Access.OwnNode, "Internal: ask the node that holds a floating VIP to release it", BidAsync,
            Default.VipBid, Success: StatusCodes.Status204NoContent),
    ];

    private static async Task CreateAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.VipCreateRequest, strict: true);
        await call.AnswerAsync(
            await call.Registry.Vips.CreateAsync(request, call.By, call.Aborted), Default.FloatingVip, StatusCodes.Status201Created);
    }

    private static async Task UpdateAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.VipUpdateRequest, strict: true);
        await call.AnswerAsync(
            await call.Registry.Vips.UpdateAsync(call.Route("ref"), request, call.By, call.Aborted), Default.FloatingVip);
    }

    private static async Task RemoveAsync(ApiCall call) => await call.AnswerAsync(
        await call.Registry.Vips.RemoveAsync(call.Route("ref"), call.By, call.Aborted), Default.FloatingVip);

    private static async Task MoveAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.VipMoveRequest, strict: true);
        await call.AnswerAsync(
            await call.Registry.VipLeases.MoveAsync(call.Route("ref"), request.Node, call.By, call.Aborted), Default.FloatingVip);
    }

    private static async Task CommitAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.VipLeaseCommit, strict: false);
        var set = call.Route("set");
        // A release names no holder: it is about the one who held it.
        if (request.Lease.Holder is { } holder)
            call.MayActFor(holder);
        else if (call.Registry.Replica.Leases.Leases.GetValueOrDefault(set).Value?.Holder is { } held)
            call.MayActFor(held);
        await call.AnswerAsync(
            await call.Registry.VipLeases.CommitAsync(set, request, call.By, call.Aborted), Default.VipLeaseCommitted);
    }

    private static async Task BidAsync(ApiCall call)
    {
        var bid = await call.BodyAsync(Default.VipBid, strict: false);
        call.MayActFor(bid.NodeId);
        if (bid.Forced)
            throw Refuse.Invalid("invalid-field", "forced", "true", "a takeover request for a floating VIP cannot be forced",
                "use 'overlaynet vip move'");
        await call.Registry.VipLeases.PlaceBidAsync(call.Route("set"), bid, call.Aborted);
        call.Context.Response.StatusCode = StatusCodes.Status204NoContent;
    }

    private static async Task WatchAsync(ApiCall call)
    {
        var node = call.Query("node") ?? throw Refuse.Invalid("missing-field", "node", null, "this query parameter is required",
            "add ?node=ID");
        call.MayActFor(node);
        var response = call.Context.Response;
        response.ContentType = "application/x-ndjson";
        call.Context.Features.Get<IHttpResponseBodyFeature>()?.DisableBuffering();
        // As with the registry's watch: an open one must not hold up the daemon's stop.
        using var ends = call.BeginStream();
        try
        {
            await foreach (var item in call.Registry.VipLeases.WatchAsync(node, call.Number("after"), ends.Token))
                await response.BodyWriter.WriteAsync(
                    new ReadOnlyMemory<byte>([.. JsonSerializer.SerializeToUtf8Bytes(item, Default.VipLeaseEvent), (byte)'\n']),
                    ends.Token);
        }
        catch (OperationCanceledException) when (ends.IsCancellationRequested)
        {
            // The watcher has gone, or the daemon stops: the stream just ends.
        }
    }
}
