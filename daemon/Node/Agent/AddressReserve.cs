using System.Collections.Immutable;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Agent;

/// <summary>The content of <c>reserve.json</c>.</summary>
internal sealed record ReserveRecord
{
    /// <summary>Raised when an older release would misread the file.</summary>
    public const int KnownFormat = 1;

    public int Format { get; set; } = KnownFormat;
    public ImmutableList<RestartClaim> Claims { get; set; } = [];

    /// <summary>Reservations that the node has given up, for as long as the snapshot on disk may show their addresses as its own.</summary>
    public ImmutableList<ReleasedAddress> Released { get; set; } = [];
}

/// <param name="Id">Of the reservation.</param>
/// <param name="Revision">A revision of <paramref name="Incarnation"/> that has the reservation.</param>
internal sealed record ReleasedAddress(string Id, string NetworkId, IPAddress Address, long Incarnation, long Revision)
{
    /// <summary>Whether a snapshot is from after the reservation ended.</summary>
    public bool IsSettledIn(Snapshot snapshot) =>
        !snapshot.Reservations.ContainsKey(Id) && (snapshot.Incarnation, snapshot.Revision).CompareTo((Incarnation, Revision)) >= 0;
}

/// <summary>
/// This node's side of its address reserve: remembers which containers may start again, and keeps the reservations in step with them.
/// An address is marked as released on disk before a manager is told, so the node never uses one that another node may have.
/// </summary>
/// <param name="state">The daemon's state directory.</param>
internal sealed class AddressReserve(string nodeId, string state, EndpointJournal journal, RegistryClient registry,
    SnapshotFollower follower, ManagerContact contact, TimeProvider time)
{
    public const string FileName = "reserve.json";
    private const string Name = "address reserve";

    // Docker's list of containers lags behind its endpoints, so what seems to be in excess is kept for a moment.
    private static readonly TimeSpan DockerDelay = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50), Period = TimeSpan.FromSeconds(1),
        GrowRetry = TimeSpan.FromSeconds(30);

    // After a long power-off, containers get time to start before their claims expire.
    private static readonly TimeSpan ExpiryDelay = TimeSpan.FromHours(1);
    private readonly StateFile<ReserveRecord> _file = FileIn(state, time);
    private readonly Lock _saving = new();
    private readonly long _started = time.GetTimestamp();
    private ReserveRecord _record = new(), _saved = new();
    private Dictionary<string, long> _excessSince = [];
    private (List<ReserveSize> Sizes, long At) _refusedGrowth = ([], 0);

    public static StateFile<ReserveRecord> FileIn(string state, TimeProvider time) =>
        new(Path.Combine(state, FileName), RestartJson.Default.ReserveRecord, IfDamaged.SetAside, IfDiskRefuses.Throw)
        { Format = (ReserveRecord.KnownFormat, one => one.Format), Time = time };

    /// <summary>Reads what the previous run of the daemon left. Call it before any endpoint is removed.</summary>
    public void Resume()
    {
        _record = _saved = _file.Read() ?? _record;
        if (_file.Damage is var (error, keptAs))
            Supervisor.Report(Name, keptAs, error);
        Track();
    }

    /// <summary>Replaces the claims of Docker's containers by what Docker lists.</summary>
    public void SetDockerClaims(IEnumerable<RestartClaim> claims)
    {
        lock (journal.Gate)
        {
            var next = _record.Claims.RemoveAll(claim => claim.IsDocker).AddRange(claims);
            if (!next.ToHashSet().SetEquals(_record.Claims) || next.Count != _record.Claims.Count)
                _record = _record with { Claims = next };
            Track();
        }
        Save();
    }

    /// <summary>The container of an endpoint that has been removed is not expected back.</summary>
    public void Forget(string endpointId)
    {
        lock (journal.Gate)
            _record = _record with { Claims = _record.Claims.RemoveAll(claim => claim.Id == endpointId) };
    }

    /// <summary>Brings the claims up to date with this node's endpoints.</summary>
    public void Track()
    {
        lock (journal.Gate)
        {
            var (snapshot, now) = (follower.Current, time.GetUtcNow());
            if (!snapshot.Nodes.TryGetValue(nodeId, out var node))
                return;
            var claims = RestartClaims.Track(_record.Claims, snapshot, snapshot.EndpointsOf(node), now.ToUnixTimeMilliseconds(),
                time.GetElapsedTime(_started) > ExpiryDelay ? (now - RestartClaims.Lifetime).ToUnixTimeMilliseconds() : 0);
            if (claims != _record.Claims)
                _record = _record with { Claims = claims };
        }
    }

    /// <summary>Whether a request may be for a container that ran here.</summary>
    public bool IsRestart(EndpointCreateRequest request)
    {
        Track();
        var committed = follower.Committed;
        if (committed.Find(Kinds.Network, request.Network).Value is not { } network || !Reserves.IsEnabled(committed, nodeId))
            return false;
        if (!IsDocker(request))
            return RestartClaims.Find(_record.Claims, network.Id, request) is not null;
        // The power may have failed before Docker listed the container as started.
        return _record.Claims.Exists(claim => claim.NetworkId == network.Id && claim is { IsDocker: true, IsNew: false })
            || committed.ContainersOn(nodeId).Any(one => one.NetworkId == network.Id && RuntimeLabels.IsConfiguredByRuntime(one));
    }

    /// <summary>Plans a restarted container's endpoint by the registry's rules. Hold the journal's lock until it is recorded.</summary>
    /// <returns>Null: the reserve has no addresses for it.</returns>
    /// <exception cref="RegistryException">The request is invalid.</exception>
    public Endpoint? Plan(EndpointCreateRequest request)
    {
        Track();
        var snapshot = follower.Current;
        var node = snapshot.Nodes.GetValueOrDefault(nodeId) ?? throw Refuse.NodeUnknown(nodeId);
        var network = Resolve.Network(snapshot, request.Network);
        var claim = IsDocker(request) ? null : RestartClaims.Find(_record.Claims, network.Id, request);
        var (wanted4, wanted6) = (Names.OptionalAddress("ip", request.Ip, 32), Names.OptionalAddress("ip6", request.Ip6, 128));
        var plan = new ReservePlan(new ReserveInputs(follower.Committed, snapshot, node, _record), network);
        if (plan.Choose(claim, wanted4, wanted6) is not var (ip, ip6))
            return null;
        var draft = new Draft(RegistryState.Of(snapshot), time.GetUtcNow().ToUnixTimeMilliseconds(), TimeSpan.Zero);
        return EndpointPlans.Create(draft, EndpointPlans.Template(request), network.Id, request.Service, request.Health, ip, ip6,
            request.Mac, out _, isRestart: true);
    }

    public Loop Loop => new(Name, TimeSpan.Zero, async stop =>
    {
        var (changed, before) = (follower.Changed, _record);
        var isSettled = await ReconcileAsync(stop);
        // Claims also change without the registry.
        do
            await ChangeSignal.WaitAnyAsync([changed], Period, time, stop);
        while (isSettled && !changed.IsCompleted && ReferenceEquals(before, _record));
        await Task.Delay(Pause, time, stop);
    });

    /// <summary>Releases what is recalled or in excess, and asks for what is missing.</summary>
    /// <returns>Whether nothing is left to do.</returns>
    public async Task<bool> ReconcileAsync(CancellationToken cancellation)
    {
        Track();
        var grow = contact.IsAway ? null : Decide();
        var released = Save().Released;
        if (grow is null)
            return false;
        var request = new ReserveRequest
        {
            Release = [.. released.Select(one => one.Id).Where(follower.Committed.Reservations.ContainsKey)],
            Grow = grow.SequenceEqual(_refusedGrowth.Sizes) && time.GetElapsedTime(_refusedGrowth.At) < GrowRetry ? [] : grow,
        };
        if (request.Release.Count + request.Grow.Count == 0)
            return released.Count + grow.Count + _excessSince.Count == 0;
        try
        {
            var before = follower.Committed.Reservations;
            var (_, revision) = await registry.SendAsync(AgentsApi.ChangeReserve.For(nodeId), request, cancellation);
            await follower.WaitForAsync(revision, cancellation);
            if (before == follower.Committed.Reservations)
                _refusedGrowth = (grow, time.GetTimestamp());
        }
        catch (RegistryException)
        {
            // Tried again in a moment; the heartbeat reports unreachable managers.
        }
        return false;
    }

    private static bool IsDocker(EndpointCreateRequest request) => request.Labels?.ContainsKey(RuntimeLabels.DockerEndpoint) == true;

    /// <summary>Marks reservations as released.</summary>
    /// <returns>The reserves that are too small.</returns>
    private List<ReserveSize> Decide()
    {
        lock (journal.Gate)
        {
            var (saved, committed, current) = (follower.Saved, follower.Committed, follower.Current);
            if (!committed.Nodes.TryGetValue(nodeId, out var node))
                return [];
            var inputs = new ReserveInputs(committed, current, node, _record);
            var plans = inputs.Networks.Select(network => new ReservePlan(inputs, network)).ToList();
            var released = _record.Released.RemoveAll(one => one.IsSettledIn(saved))
                .AddRange(DueExcess(plans).Union(plans.SelectMany(plan => plan.Recalled))
                    .Select(one => new ReleasedAddress(one.Id, one.NetworkId, one.Address, committed.Incarnation, committed.Revision)));
            if (released != _record.Released)
                _record = _record with { Released = released };
            // A size is counted on top of what stays, so it is asked for only when no release is under way.
            return released.Exists(one => committed.Reservations.ContainsKey(one.Id))
                ? []
                : [.. plans.Select(plan => plan.Shortage).OfType<ReserveSize>()];
        }
    }

    private List<Reservation> DueExcess(List<ReservePlan> plans)
    {
        var now = time.GetTimestamp();
        var delayed = plans.Where(plan => plan.HasDockerContainers).SelectMany(plan => plan.Excess).ToList();
        _excessSince = delayed.ToDictionary(one => one.Id, one => _excessSince.GetValueOrDefault(one.Id, now));
        return
        [
            .. plans.Where(plan => !plan.HasDockerContainers).SelectMany(plan => plan.Excess),
            .. delayed.Where(one => time.GetElapsedTime(_excessSince[one.Id], now) >= DockerDelay),
        ];
    }

    /// <returns>What is on disk now.</returns>
    private ReserveRecord Save()
    {
        lock (_saving)
        {
            var record = _record;
            if (!ReferenceEquals(record, _saved))
                _file.Write(record);
            return _saved = record;
        }
    }
}
