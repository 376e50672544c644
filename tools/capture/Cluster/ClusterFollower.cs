using System.Runtime.CompilerServices;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Cluster;

/// <summary>Keeps a <see cref="ClusterHistory"/> up to date from this node's daemon, across its restarts.</summary>
internal sealed class ClusterFollower(ApiClient api)
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(200), PollPause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(5);

    /// <exception cref="DaemonUnreachable">The daemon does not answer.</exception>
    /// <exception cref="CommandFailure">It has no cluster state.</exception>
    public async Task<ClusterHistory> ReadAsync(CancellationToken cancellation)
    {
        await foreach (var message in MessagesAsync(cancellation))
        {
            if (message.Snapshot is { } snapshot)
                return new ClusterHistory(snapshot, WallClock.Nanoseconds, message.Stale != true);
        }
        throw new CommandFailure(ExitCodes.Failed, "overlaynetd stopped before it had sent the cluster state", "run the command again");
    }

    /// <summary>Runs until it is cancelled.</summary>
    /// <param name="reachable">Called when the daemon stops answering, and when it answers again.</param>
    public async Task FollowAsync(ClusterHistory history, Action<bool> reachable, CancellationToken cancellation)
    {
        for (var isReachable = true; !cancellation.IsCancellationRequested;)
        {
            using var watchdog = cancellation.WithTimeout(MaxSilence);
            try
            {
                await foreach (var message in MessagesAsync(watchdog.Token))
                {
                    watchdog.CancelAfter(MaxSilence);
                    history.Add(message.Snapshot, WallClock.Nanoseconds, message.Stale != true);
                    if (!isReachable)
                        reachable(isReachable = true);
                }
            }
            catch (Exception e) when (e is DaemonUnreachable or CommandFailure or OperationCanceledException or IOException)
            {
                // The daemon has stopped, hangs, or is still starting.
            }
            if (cancellation.IsCancellationRequested)
                return;
            history.Add(null, WallClock.Nanoseconds, isCurrent: false);
            if (isReachable)
                reachable(isReachable = false);
            await Task.Delay(RetryPause, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async IAsyncEnumerable<WatchMessage> MessagesAsync([EnumeratorCancellation] CancellationToken cancellation)
    {
        await using var lines = api.LinesAsync(DaemonApi.CachedState, cancellation).GetAsyncEnumerator(cancellation);
        if (await StartAsync(lines) is { } hasLine)
        {
            for (; hasLine; hasLine = await lines.MoveNextAsync())
                yield return ApiClient.Parse(Encoding.UTF8.GetBytes(lines.Current), OverlayNetJson.Default.WatchMessage);
            yield break;
        }
        for (long? revision = null; ; await Task.Delay(PollPause, cancellation))
        {
            var snapshot = await api.CallAsync(ClusterApi.Snapshot, cancellation);
            yield return new WatchMessage { Snapshot = snapshot.Revision == revision ? null : snapshot };
            revision = snapshot.Revision;
        }
    }

    /// <returns>Null: the daemon is of an earlier release, which has no such stream.</returns>
    private static async Task<bool?> StartAsync(IAsyncEnumerator<string> lines)
    {
        try
        {
            return await lines.MoveNextAsync();
        }
        catch (CommandFailure failure) when (failure.IsUnknownRoute)
        {
            return null;
        }
    }
}
