using System.Collections.Concurrent;
using System.Threading.Channels;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// Takes endpoints out of the registry whose namespace has ended: at once on this node (they are suppressed in its
/// plans), and in the registry as soon as a manager answers.
/// </summary>
public sealed partial class Withdrawals(RegistryClient registry, SnapshotFollower follower, Reconciler reconciler, EventLogger events,
    TimeProvider time, ILogger<Withdrawals> logger)
{
    private const string Name = "withdrawals";
    private static readonly TimeSpan Retry = TimeSpan.FromMilliseconds(500);
    private readonly Channel<string> _gone = Channel.CreateUnbounded<string>(new UnboundedChannelOptions { SingleReader = true });
    private readonly ConcurrentDictionary<string, PendingWithdrawal> _underWay = new();

    /// <summary>Endpoints on their way out of the registry.</summary>
    public int Pending => _underWay.Count;

    /// <summary>Those that have been on their way for so long, the oldest first.</summary>
    public IReadOnlyList<PendingWithdrawal> PendingFor(TimeSpan atLeast) =>
        [.. _underWay.Values.Where(pending => time.GetElapsedTime(pending.Since) >= atLeast).OrderBy(pending => pending.Since)];

    public void Withdraw(string endpointId, string reason)
    {
        // On a copy of the node's machine everything is missing, and nothing is gone. What is, is found again with the next comparison.
        if (registry.Session is { IsOurs: false })
            return;
        if (!follower.Current.Endpoints.TryGetValue(endpointId, out var endpoint)
            || !_underWay.TryAdd(endpointId, new PendingWithdrawal(endpoint.Name, endpoint.Netns, time.GetTimestamp())))
            return;
        reconciler.Suppress(endpointId);
        _gone.Writer.TryWrite(endpointId);
        Log.Gone(logger, endpointId, endpoint.Name, reason);
        events("endpoint", "withdraw", endpoint.Name, reason, follower.Current.Revision);
    }

    /// <summary>Until cancelled. Each endpoint is seen to by itself: one that a manager does not let go holds up no other.</summary>
    public Task RunAsync(CancellationToken cancellation) => Supervisor.LoopAsync(Name, async stop =>
    {
        await foreach (var id in _gone.Reader.ReadAllAsync(stop))
            _ = Supervisor.JobAsync(Name, id, job => RemoveFromRegistryAsync(id, job), stop, time);
    }, cancellation, time);

    private async Task RemoveFromRegistryAsync(string id, CancellationToken cancellation)
    {
        var pending = _underWay[id];
        while (true)
        {
            try
            {
                Log.Withdrawn(logger, id, await registry.DeleteEndpointAsync(id, cancellation));
                break;
            }
            catch (RegistryException e)
            {
                // Once per change of reason: managers may be gone for hours.
                if (pending.Refusal != e.Message)
                    Log.Postponed(logger, id, e.Message);
                pending.Refusal = e.Message;
            }
            await Task.Delay(Retry, time, cancellation);
        }
        _underWay.TryRemove(id, out _);
        Supervisor.Guard(Name, pending.Netns, () => ResolvConf.Remove(pending.Netns));
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Warning, "endpoint {Id} ({Name}): removed from its network: {Reason}")]
        public static partial void Gone(ILogger logger, string id, string name, string reason);

        [LoggerMessage(2, LogLevel.Information, "endpoint {Id}: deleted from the cluster state, revision {Revision}")]
        public static partial void Withdrawn(ILogger logger, string id, long revision);

        [LoggerMessage(3, LogLevel.Warning, "endpoint {Id}: could not be deleted from the cluster state, will retry: {Reason}")]
        public static partial void Postponed(ILogger logger, string id, string reason);
    }
}

/// <summary>An endpoint whose namespace has ended and that the registry still has.</summary>
/// <param name="Since">Timestamp of its end.</param>
public sealed record PendingWithdrawal(string Name, string Netns, long Since)
{
    /// <summary>What the managers said last; null: they have not refused.</summary>
    public string? Refusal { get; set; }
}
