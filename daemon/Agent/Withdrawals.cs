using System.Collections.Concurrent;
using System.Threading.Channels;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// The queue of endpoint removals. A queued endpoint leaves this node's kernel and DNS at once (it is suppressed in the plans), and the
/// registry as soon as a manager answers.
/// </summary>
/// <param name="state">The daemon's state directory.</param>
public sealed partial class Withdrawals(string state, RegistryClient registry, SnapshotFollower follower, Reconciler reconciler,
    EventLogger events, TimeProvider time, ILogger<Withdrawals> logger)
{
    /// <summary>Has an empty file for each queued endpoint whose namespace may still exist, named by the endpoint's id.</summary>
    public const string DirectoryName = "removals";

    private const string Name = "withdrawals";
    private static readonly TimeSpan Retry = TimeSpan.FromMilliseconds(500), FlushTimeout = TimeSpan.FromSeconds(2);
    private readonly string _directory = Path.Combine(state, DirectoryName);
    private readonly Channel<string> _gone = Channel.CreateUnbounded<string>(new UnboundedChannelOptions { SingleReader = true });
    private readonly ConcurrentDictionary<string, PendingWithdrawal> _underWay = new();

    /// <summary>Endpoints on their way out of the registry.</summary>
    public int Pending => _underWay.Count;

    /// <summary>Those that have been on their way for so long, the oldest first.</summary>
    public IReadOnlyList<PendingWithdrawal> PendingFor(TimeSpan atLeast) =>
        [.. _underWay.Values.Where(pending => time.GetElapsedTime(pending.Since) >= atLeast).OrderBy(pending => pending.Since)];

    public IReadOnlyList<string> Ids => [.. _underWay.Keys];

    public bool Contains(string endpointId) => _underWay.ContainsKey(endpointId);

    /// <summary>Queues an endpoint whose namespace is gone. This needs no file: the next run of the daemon sees the same.</summary>
    public void Withdraw(string endpointId, string reason)
    {
        // On a copy of the node's machine everything is missing, and nothing is gone. What is, is found again with the next comparison.
        if (registry.Session is not { IsOurs: false } && follower.Current.Endpoints.TryGetValue(endpointId, out var endpoint))
            Add(endpointId, endpoint, reason);
    }

    /// <summary>Queues a detached endpoint, durably: after a restart, its namespace must not be attached again.</summary>
    public void Queue(Endpoint endpoint, string reason)
    {
        Supervisor.Guard(Name, _directory, () =>
        {
            FileOps.CreateDirectory(_directory, FileOps.PrivateDirectory);
            WholeFile.Replace(Path.Combine(_directory, endpoint.Id), []);
        });
        Add(endpoint.Id, endpoint, reason);
    }

    /// <summary>Queues what the previous run of the daemon left. Call it before the first apply.</summary>
    public void Resume() => Supervisor.Guard(Name, _directory, () =>
    {
        foreach (var id in Directory.Exists(_directory) ? Directory.GetFiles(_directory).Select(file => Path.GetFileName(file)) : [])
            Add(id, follower.Current.Endpoints.GetValueOrDefault(id), "it was detached before the daemon restarted");
    });

    /// <summary>Gives queued removals a moment to finish, so that a restarted container gets its name and address back.</summary>
    /// <exception cref="RegistryException">The id is still queued, so a new endpoint with that id would be removed.</exception>
    public async Task FlushAsync(string newId)
    {
        await Task.WhenAll(_underWay.Values.Select(pending => pending.Done.Task)).WaitAsync(FlushTimeout, time)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (_underWay.TryGetValue(newId, out var same))
            throw Refuse.Unavailable($"the container's previous endpoint {same.Name} is not removed yet: {same.Refusal ?? "no answer"}");
    }

    /// <summary>Until cancelled. Each endpoint is seen to by itself: one that a manager does not let go holds up no other.</summary>
    public Task RunAsync(CancellationToken cancellation) => Supervisor.LoopAsync(Name, async stop =>
    {
        await foreach (var id in _gone.Reader.ReadAllAsync(stop))
            _ = Supervisor.JobAsync(Name, id, job => RemoveFromRegistryAsync(id, job), stop, time);
    }, cancellation, time);

    private void Add(string id, Endpoint? endpoint, string reason)
    {
        var name = endpoint?.Name ?? id;
        if (!_underWay.TryAdd(id, new PendingWithdrawal(name, endpoint, time.GetTimestamp())))
            return;
        reconciler.Suppress(id);
        _gone.Writer.TryWrite(id);
        Log.Gone(logger, id, name, reason);
        events("endpoint", "withdraw", name, reason, follower.Current.Revision);
    }

    private async Task RemoveFromRegistryAsync(string id, CancellationToken cancellation)
    {
        var pending = _underWay[id];
        while (true)
        {
            try
            {
                var revision = await registry.DeleteEndpointAsync(id, cancellation);
                Log.Withdrawn(logger, id, revision);
                await reconciler.ApplyThroughAsync(revision).WaitAsync(cancellation);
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
        if (File.Exists(Path.Combine(_directory, id)))
            FileOps.Delete(Path.Combine(_directory, id));
        if (pending.Endpoint is { Netns.Length: > 0 } left)
            Supervisor.Guard(Name, left.Netns, () => ResolvConf.Release(
                left, follower.Current.ContainersOn(left.NodeId).Where(other => !Contains(other.Id)), follower.Current));
        _underWay.TryRemove(id, out _);
        pending.Done.SetResult();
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

/// <summary>An endpoint that is gone from this node and that the registry still has.</summary>
/// <param name="Since">Timestamp of its end.</param>
public sealed record PendingWithdrawal(string Name, Endpoint? Endpoint, long Since)
{
    /// <summary>What the managers said last; null: they have not refused.</summary>
    public string? Refusal { get; set; }
    public TaskCompletionSource Done { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
}
