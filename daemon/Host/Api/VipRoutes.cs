using System.Text.Json;
using Microsoft.AspNetCore.Http.Features;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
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
        VipsApi.List.Answer(call => call.Current.Vips.Values.Listed(call, vip => vip.Labels, vip => vip.Name)),
        VipsApi.Create.Answer((call, request) => call.Registry.Vips.CreateAsync(request, call.By, call.Aborted)),
        VipsApi.Show.Answer(call => Resolve.Vip(call.Current, call.Route("ref"))),
        VipsApi.Update.Answer((call, request) => call.Registry.Vips.UpdateAsync(call.Route("ref"), request, call.By, call.Aborted)),
        VipsApi.ChangeEgress.Answer((call, change) =>
            call.Registry.Vips.ChangeEgressAsync(call.Route("ref"), change, call.By, call.Aborted)),
        VipsApi.Remove.Answer(call => call.Registry.Vips.RemoveAsync(call.Route("ref"), call.By, call.Aborted)),
        VipsApi.Move.Answer((call, request) => call.Registry.VipLeases.MoveAsync(call.Route("ref"), request.Node, call.By, call.Aborted)),
        VipsApi.Risks.Answer(call =>
        {
            var snapshot = call.Current;
            return VipRisks.Of(snapshot, Resolve.Vip(snapshot, call.Route("ref")));
        }),

        VipsApi.Holders.Answer(call => call.Current.VipHolders.Values.OrderBy(holder => holder.Set, StringComparer.Ordinal).ToList()),

        VipsApi.WatchLeases.Handle(WatchAsync),
        VipsApi.ReadLease.Answer(call => call.Registry.VipLeases.ReadAsync(call.Route("set"), call.Aborted)),
        VipsApi.CommitLease.Answer(CommitAsync),
        VipsApi.Bid.Accept(BidAsync),
    ];

    private static async Task<VipLeaseCommitted> CommitAsync(ApiCall call, VipLeaseCommit request)
    {
        var set = call.Route("set");
        // A release names no holder: it is about the one who held it.
        if (request.Lease.Holder is { } holder)
            call.MayActFor(holder);
        else if (call.Registry.Replica.Leases.Leases.GetValueOrDefault(set).Value?.Holder is { } held)
            call.MayActFor(held);
        var answer = await call.Registry.VipLeases.CommitAsync(set, request, call.By, call.Aborted);
        if (answer.Outcome == VipLeaseOutcome.Conflict && await call.Registry.VipLeases.HasLostAsync(set, request, call.Aborted))
            call.Manager.Part?.Rollback.NoticeLostLease(new(request.GuardIncarnation, request.GuardRevision));
        return answer;
    }

    private static async Task BidAsync(ApiCall call, VipBid bid)
    {
        call.MayActFor(bid.NodeId);
        if (bid.Forced)
            throw Refuse.Invalid("invalid-field", "forced", "true", "a takeover request for a floating VIP cannot be forced",
                "use 'overlaynet floating-vip move'");
        await call.Registry.VipLeases.PlaceBidAsync(call.Route("set"), bid, call.Aborted);
    }

    private static async Task WatchAsync(ApiCall call)
    {
        var node = call.Query("node") ?? throw Refuse.Invalid("missing-field", "node", null, "this query parameter is required",
            "add ?node=ID");
        call.MayActFor(node);
        var response = call.Context.Response;
        response.ContentType = ContentTypes.JsonLines;
        call.Context.Features.Get<IHttpResponseBodyFeature>()?.DisableBuffering();
        // As with the registry's watch: an open one must not hold up the daemon's stop.
        using var ends = call.BeginStream();
        try
        {
            await foreach (var item in call.Registry.VipLeases.WatchAsync(node, call.Number("after"), ends.Token))
            {
                ends.Token.ThrowIfCancellationRequested();
                byte[] line = [.. JsonSerializer.SerializeToUtf8Bytes(item, Default.VipLeaseEvent), (byte)'\n'];
                // Cancelling a write resets the connection, and the check of the caller's access fires together with a heartbeat.
                await response.BodyWriter.WriteAsync(line, call.Aborted);
            }
        }
        catch (OperationCanceledException) when (ends.IsCancellationRequested)
        {
            // The watcher has gone, or the daemon stops: the stream just ends.
        }
    }
}
