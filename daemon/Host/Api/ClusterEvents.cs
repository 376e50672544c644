using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Threading.Channels;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel.Loops;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>The events of this node and of every manager in one stream: each write is recorded at the manager that made it.</summary>
internal static class ClusterEvents
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3), Retry = TimeSpan.FromSeconds(1);

    public static async Task AnswerAsync(ApiCall call, ILocalNode daemon)
    {
        var since = call.Query("since");
        if (since is not null && long.TryParse(since, out _))
            throw Refuse.Invalid("invalid-query", "since", since,
                "event sequence numbers are per node and cannot select cluster-wide events",
                "give a duration, such as 10m");
        // Managers of earlier releases read only a number with one of s, m, h and d.
        if (Durations.Parse(since, null) is { Ticks: >= 0 } duration)
            since = FormattableString.Invariant($"{duration.TotalSeconds:0.###}s");
        var local = daemon.RequireMember();
        var response = call.Context.Response;
        response.ContentType = "application/x-ndjson";
        using var ends = call.BeginStream();
        var managers = local.Follower.Current.Managers.Where(n => n.Id != local.Membership.NodeId)
            .ToList();
        var kept = await Task.WhenAll(managers.Select(manager => KeptOfAsync(daemon.PeerHttp, manager, since, ends.Token)));
        var sent = new HashSet<(string Node, long Sequence)>();
        foreach (var entry in EventStream.Kept(since, local.Events).Concat(kept.SelectMany(k => k)).OrderBy(e => e.Time)
            .ThenBy(e => e.Sequence))
        {
            if (sent.Add((entry.Node, entry.Sequence)))
                await EventStream.LineAsync(response, entry, ends.Token);
        }
        await response.Body.FlushAsync(ends.Token);
        if (!call.Flag("follow"))
            return;
        var coming = Channel.CreateUnbounded<ClusterEvent>();
        var followers = managers.Select(manager => FollowAsync(daemon.PeerHttp, manager, coming.Writer, ends.Token))
            .Append(FollowOwnAsync(local.Events, coming.Writer, ends.Token)).ToList();
        try
        {
            await foreach (var entry in coming.Reader.ReadAllAsync(ends.Token))
            {
                if (!sent.Add((entry.Node, entry.Sequence)))
                    continue;
                await EventStream.LineAsync(response, entry, ends.Token);
                await response.Body.FlushAsync(ends.Token);
            }
        }
        catch (OperationCanceledException) when (ends.IsCancellationRequested)
        {
            // The follower has gone, or the daemon stops.
        }
        finally
        {
            await ends.CancelAsync();
            foreach (var follower in followers)
                await follower.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>A manager that does not answer in time is left out: its events are on its disk.</summary>
    private static async Task<List<ClusterEvent>> KeptOfAsync(HttpClient http, Node manager, string? since, CancellationToken cancel)
    {
        using var limit = cancel.WithTimeout(Timeout);
        var events = new List<ClusterEvent>();
        try
        {
            await foreach (var entry in ReadAsync(http, manager, since is null ? "" : $"?since={since}", limit.Token))
                events.Add(entry);
        }
        catch (Exception e) when (e is HttpRequestException or IOException
            || (e is OperationCanceledException && !cancel.IsCancellationRequested))
        {
            // What has come is shown.
        }
        return events;
    }

    private static async Task FollowOwnAsync(EventLog events, ChannelWriter<ClusterEvent> to, CancellationToken cancel)
    {
        await foreach (var entry in events.FollowAsync(events.Last, cancel))
            to.TryWrite(entry);
    }

    private static async Task FollowAsync(HttpClient http, Node manager, ChannelWriter<ClusterEvent> to, CancellationToken cancel)
    {
        while (!cancel.IsCancellationRequested)
        {
            try
            {
                // Some are had already, and told apart by their numbers; none is missed after a break.
                await foreach (var entry in ReadAsync(http, manager, "?since=60s&follow=true", cancel))
                    to.TryWrite(entry);
            }
            catch (Exception e) when (e is HttpRequestException or IOException)
            {
                // Tried again: it may come back.
            }
            await Task.Delay(Retry, cancel);
        }
    }

    private static async IAsyncEnumerable<ClusterEvent> ReadAsync(HttpClient http, Node manager, string query,
        [EnumeratorCancellation] CancellationToken cancel)
    {
        using var response = await http.GetAsync(
            HostPort.Of(manager).ToUri(ManagersApi.Events.Target + query), HttpCompletionOption.ResponseHeadersRead, cancel);
        response.EnsureSuccessStatusCode();
        using var reader = new StreamReader(await response.Content.ReadAsStreamAsync(cancel));
        while (await reader.ReadLineAsync(cancel) is { } line)
        {
            if (line.Length > 0)
                yield return JsonSerializer.Deserialize(line, Default.ClusterEvent)!;
        }
    }
}
