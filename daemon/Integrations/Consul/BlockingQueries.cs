using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>Answers read requests. One with <c>?index</c> waits until its own result changes.</summary>
internal sealed class BlockingQueries(TimeProvider time)
{
    // As in Consul.
    private static readonly TimeSpan DefaultWait = TimeSpan.FromMinutes(5), MaxWait = TimeSpan.FromMinutes(10);

    private readonly ServedAnswers _served = new();

    public async Task AnswerAsync(ConsulCall call, ReadRoute route)
    {
        var (request, response) = (call.Context.Request, call.Context.Response);
        if (call.Query("filter") is { } filter)
            throw ConsulBody.Bad($"filter: '{filter}' is not supported by OverlayNet; omit it and filter in the client, or use ?tag=");
        var view = new ConsulView(call, route.IsLocal);
        if (call.Has("consistent") && !view.HasLeader)
            throw ConsulException.NoLeader();
        var result = route.Render(view);
        var index = Index(call.Query("index"));
        var wait = index > 0 ? Wait(call.Query("wait")) : TimeSpan.Zero;
        // Waits only if the caller has the current answer. An index ahead of ours is from a registry that has been replaced, and the
        // client starts over when it sees a lower one.
        if (index > 0 && (index == route.IndexOf(view) || (index < route.IndexOf(view) && _served.Contains(request, index, result.Body))))
            (view, result) = await WaitAsync(route, view, result, wait);
        _served.Add(request, route.IndexOf(view), result.Body);
        response.StatusCode = result.Status;
        response.Headers["X-Consul-Index"] = route.IndexOf(view).ToString(CultureInfo.InvariantCulture);
        response.Headers["X-Consul-KnownLeader"] = view.HasLeader ? "true" : "false";
        response.Headers["X-Consul-LastContact"] = ((long)view.Age.TotalMilliseconds).ToString(CultureInfo.InvariantCulture);
        response.ContentType = result.ContentType;
        response.ContentLength = result.Body.Length;
        await response.Body.WriteAsync(result.Body, call.Context.RequestAborted);
    }

    private async Task<(ConsulView, ReadResult)> WaitAsync(ReadRoute route, ConsulView view, ReadResult result, TimeSpan wait)
    {
        var (call, agent, begun) = (view.Call, view.Call.Runtime.Agent, time.GetTimestamp());
        using var ends = CancellationTokenSource.CreateLinkedTokenSource(call.Context.RequestAborted,
            call.Context.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping);
        while (true)
        {
            // Also for a constant answer: the next view refuses a token that has been revoked.
            Task[] changes = [agent.Cluster.Changed, agent.PeerRoutes.Changed];
            var next = new ConsulView(call, route.IsLocal);
            if (next.Index != view.Index && route.Render(next) is var changed && !changed.Body.AsSpan().SequenceEqual(result.Body))
                return (next, changed);
            view = next;
            if (wait - time.GetElapsedTime(begun) is not { TotalMilliseconds: >= 1 } left)
                return (view, result);
            await ChangeSignal.WaitAnyAsync(changes, left, time, ends.Token);
        }
    }

    private static TimeSpan Wait(string? text)
    {
        var wait = text is null ? DefaultWait
            : Durations.ParseGo(text) ?? throw ConsulBody.Bad($"wait: '{text}' is not a duration; write it as 30s or 5m");
        wait = wait <= TimeSpan.Zero ? DefaultWait : wait > MaxWait ? MaxWait : wait;
        // As in Consul: clients that came together should not come back together.
        return wait + (wait * (Random.Shared.NextDouble() / 16));
    }

    private static long Index(string? text) => long.TryParse(text ?? "0", NumberStyles.None, CultureInfo.InvariantCulture, out var index)
        ? index
        : throw ConsulBody.Bad($"index: '{text}' is not a whole number");
}
