using System.Diagnostics;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>Makes the registry agree with this node's registrations, also after an outage of the managers or a restore.</summary>
internal sealed class CatalogSync(IConsulNode agent, RegistrationStore store, TimeProvider time)
{
    private const int MaxBatchBytes = 256 << 10;

    // Every change reaches every node, and many checks put the time in their output. Consul has the same period.
    private static readonly TimeSpan OutputPeriod = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan BusyPeriod = TimeSpan.FromSeconds(1), IdlePeriod = TimeSpan.FromSeconds(10),
        PassTimeout = TimeSpan.FromSeconds(30), FlushTimeout = TimeSpan.FromSeconds(5);

    // By ID in Consul: the versions that were found to be equal, and when a change of nothing but output was last published.
    private readonly Dictionary<string, (LocalRegistration Local, Registration Stored)> _equal = [];
    private readonly Dictionary<string, long> _outputAt = [];
    private readonly ChangeSignal _wanted = new();
    private volatile Round _next = new();
    private volatile bool _isOffline;

    /// <summary>Why the last attempt failed; null: it succeeded.</summary>
    public string? Problem { get; private set; }

    public Loop Loop => new("consul catalog", RunRoundAsync) { WakeOn = () => [store.Changed, _wanted.Next] };

    private string NodeId => agent.Cluster.NodeId;

    /// <summary>A manager that cannot store registrations; null: all can.</summary>
    public static Node? OlderManager(Snapshot snapshot) =>
        snapshot.Managers.FirstOrDefault(node => node.Features.Count > 0 && !node.Features.Contains(Registration.Feature));

    /// <summary>Waits until this node's catalog shows the changes made so far, unless the managers do not answer.</summary>
    public async Task FlushAsync(CancellationToken cancel)
    {
        var round = _next;
        round.Span ??= Activity.Current;
        _wanted.Set();
        if (!_isOffline && agent.Cluster is { IsFollowing: true, Stale: false })
            await round.Done.Task.WaitAsync(FlushTimeout, time, cancel).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task<TimeSpan> RunRoundAsync(CancellationToken stop)
    {
        var round = Interlocked.Exchange(ref _next, new Round());
        Activity.Current = round.Span is { IsStopped: false } span ? span : null;
        if (agent.Cluster is { Synced: true, IsFollowing: true })
            await SyncAsync(stop);
        round.Done.SetResult();
        return store.All.IsEmpty && !_isOffline && agent.Cluster.IsFollowing ? IdlePeriod : BusyPeriod;
    }

    private async Task SyncAsync(CancellationToken stop)
    {
        using var timeout = stop.WithTimeout(PassTimeout);
        var (all, snapshot, refusals) = (store.All, agent.Cluster.Committed, new List<string>());
        var canPublish = OlderManager(snapshot) is null;
        try
        {
            // A backend that follows a registration is listed only through it, so the registration comes first.
            foreach (var batch in Batches(all.Values.Where(one => canPublish && IsOutdated(one, snapshot)).Select(one => one.ToContract())))
                await PublishAsync(new RegistrationChanges { Put = batch }, refusals, timeout.Token);
            await UpdateBackendsAsync(all.Values, refusals, timeout.Token);
            var removed = snapshot.Registrations.Values.Where(one => canPublish && one.NodeId == NodeId && !all.ContainsKey(one.ServiceId));
            foreach (var batch in removed.Select(one => one.ServiceId).Chunk(Draft.MaxChunk))
            {
                await PublishAsync(new RegistrationChanges { Remove = batch }, refusals, timeout.Token);
                Array.ForEach(batch, Forget);
            }
            (Problem, _isOffline) = (refusals.FirstOrDefault(), false);
        }
        catch (Exception e) when (e is RegistryException or HttpRequestException or IOException or OperationCanceledException
            && !stop.IsCancellationRequested)
        {
            (Problem, _isOffline) = (e.Reason(), true);
        }
    }

    private void Forget(string serviceId)
    {
        _equal.Remove(serviceId);
        _outputAt.Remove(serviceId);
    }

    private async Task PublishAsync(RegistrationChanges changes, List<string> refusals, CancellationToken cancel)
    {
        try
        {
            await agent.Cluster.WaitForAsync(await agent.Registry.ChangeRegistrationsAsync(NodeId, changes, cancel), cancel);
        }
        catch (RegistryException e) when (e.Status < StatusCodes.Status500InternalServerError)
        {
            refusals.Add(e.Message);
        }
    }

    private async Task UpdateBackendsAsync(IEnumerable<LocalRegistration> all, List<string> refusals, CancellationToken cancel)
    {
        var (settled, revision) = (new HashSet<string>(), 0L);
        while (agent.Cluster.Committed is var snapshot
            && BackendPlan.Of(snapshot, NodeId, all).Where(one => !settled.Contains(one.EndpointId)).ToList() is [_, ..] updates)
        {
            foreach (var (id, update) in updates)
            {
                try
                {
                    (_, revision) = await agent.Registry.UpdateEndpointAsync(id, update, cancel);
                    await agent.Cluster.WaitForAsync(revision, cancel);
                }
                catch (RegistryException e) when (e.Status < StatusCodes.Status500InternalServerError)
                {
                    refusals.Add($"container {snapshot.Endpoints[id].Name}: {e.Message}");
                }
                if (ReferenceEquals(snapshot.Endpoints[id], agent.Cluster.Committed.Endpoints.GetValueOrDefault(id)))
                    settled.Add(id);
            }
        }
        if (revision > 0)
            await agent.ApplyThroughAsync(revision).WaitAsync(cancel);
    }

    private bool IsOutdated(LocalRegistration local, Snapshot snapshot)
    {
        var id = local.Service.ServiceId;
        if (!snapshot.Registrations.TryGetValue(local.Service.Id, out var stored))
            return true;
        if (_equal.TryGetValue(id, out var equal) && ReferenceEquals(equal.Local, local) && ReferenceEquals(equal.Stored, stored))
            return false;
        var wanted = local.ToContract();
        if (!Json(WithoutOutput(wanted)).AsSpan().SequenceEqual(Json(WithoutOutput(stored))))
            return true;
        if (wanted.Checks.SequenceEqual(stored.Checks))
        {
            _equal[id] = (local, stored);
            return false;
        }
        var isFirstResult = wanted.Checks.Zip(stored.Checks).Any(pair => pair is ({ Output.Length: > 0 }, { Output: "" }));
        if (!isFirstResult && _outputAt.TryGetValue(id, out var last) && time.GetElapsedTime(last) < OutputPeriod)
            return false;
        _outputAt[id] = time.GetTimestamp();
        return true;
    }

    private static IEnumerable<Registration[]> Batches(IEnumerable<Registration> all) => all.Chunk(Draft.MaxChunk)
        .SelectMany(batch => batch.Sum(one => Json(one).Length) > MaxBatchBytes ? batch.Chunk(1) : [batch]);

    private static Registration WithoutOutput(Registration one) =>
        one with { Checks = [.. one.Checks.Select(check => check with { Output = "" })] };

    private static byte[] Json(Registration one) => JsonSerializer.SerializeToUtf8Bytes(one, OverlayNetJson.Default.Registration);

    private sealed class Round
    {
        /// <summary>The trace of the first request that waits for it.</summary>
        public Activity? Span { get; set; }
        public TaskCompletionSource Done { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
