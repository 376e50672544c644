using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Health;

/// <summary>
/// A node's part in health: checks its own endpoints and those that managers wonder about, and reports what it finds. While no
/// manager answers it goes on checking and keeps what it found for the first that does.
/// </summary>
internal sealed partial class HealthAgent : IBackendChecks, IHealthViews, IDisposable
{
    private const int FewTargets = 200, FewNodes = 200;
    private static readonly TimeSpan Together = TimeSpan.FromMilliseconds(5),
        Retry = TimeSpan.FromMilliseconds(500), CallTimeout = TimeSpan.FromSeconds(5), PollTimeout = TimeSpan.FromSeconds(40);
    private static readonly TimeSpan FullOfFew = TimeSpan.FromSeconds(3),
        FullOfMany = TimeSpan.FromSeconds(30), FlowsEvery = TimeSpan.FromMilliseconds(500), SignsEvery = TimeSpan.FromSeconds(3);
    private readonly string _nodeId;
    private readonly RegistryClient _registry;
    private readonly SnapshotFollower _follower;
    private readonly Reconciler _reconciler;
    private readonly Func<(long Revision, IReadOnlyDictionary<string, long> Flows)> _flows;
    private readonly TimeProvider _time;
    private readonly EventLogger _events;
    private readonly ILogger _logger;
    private readonly HealthProber _prober;
    private readonly ServerWatch _processes;

    private readonly ChangeSignal _report = new();
    private readonly Lock _gate = new();
    private ProbeTasks _tasks = new() { Version = -1 };
    private IReadOnlyList<PassiveSign> _signs = [];
    private Dictionary<string, int>? _ipVersions;
    private string? _trouble;
    private bool _distrusted, _allExternals;
    private long _fullReportAt, _reportedRevision = -1;

    /// <param name="flows">Live flows from this node to endpoints that are being drained, and the revision they were counted by.</param>
    public HealthAgent(
        string nodeId, RegistryClient registry, SnapshotFollower follower, Reconciler reconciler,
        Func<(long Revision, IReadOnlyDictionary<string, long> Flows)> flows, EventLogger events, TimeProvider time, ILoggerFactory loggers)
    {
        (_nodeId, _registry, _follower, _reconciler, _flows, _events, _time) = (nodeId, registry, follower, reconciler, flows, events,
            time);
        _logger = loggers.CreateLogger<HealthAgent>();
        _processes = new ServerWatch(id => _prober!.ProcessEnded(id), id => _prober!.Touch(id), time);
        _prober = new HealthProber(time, loggers.CreateLogger<HealthProber>()) { IsWatched = _processes.IsWatched };
        _prober.Changed += Wake;
        _prober.Passed += _processes.Look;
        // What the kernel does not have yet is not probed: it would fail for no fault of the endpoint.
        _reconciler.Applied += _ => Replan();
    }

    /// <summary>An application has reported on the backend with this id.</summary>
    public event Action<string, CheckWord>? Reported;

    public void Start(LoopGroup loops)
    {
        var families = new ListeningFamilies(_nodeId, _time);
        loops.Start(
            _processes.Loop,
            new Loop("health reports", ReportAsync) { WakeOn = () => [_report.Next], FirstWait = FullReportInterval(0) },
            new Loop("probes asked for", TimeSpan.Zero, FollowTasksAsync),
            new Loop("draining flows", CountFlows) { WakeOn = () => [_follower.Changed], MinPause = FlowsEvery },
            Loop.Every("passive signs", SignsEvery, ReadSigns),
            new Loop("listening address families", stop => ReadFamiliesAsync(families, stop)) { WakeOn = () => [_follower.Changed] },
            new HeldEndpoints(_nodeId, _registry, _follower, Standing, _events, _time, _logger).Loop);
        _prober.Start();
        _processes.Start();
    }

    /// <summary>The application's own word about an endpoint of this node.</summary>
    /// <exception cref="RegistryException">404: there is no such endpoint here; 409: its service has no ttl check; 400: an unknown
    /// word.</exception>
    public void Say(string reference, CheckWord word)
    {
        var outcome = word.Status switch
        {
            "pass" => CheckOutcome.Pass,
            "warn" => CheckOutcome.Warn,
            "fail" => CheckOutcome.BadAnswer,
            _ => throw Refuse.Invalid("invalid-status", "status", word.Status, "not a known health status", "use pass, warn or fail"),
        };
        var endpoint = _follower.Current.Find(Kinds.Endpoint,
            Backend.EndpointIdOf(reference)).Candidates.FirstOrDefault(e => e.NodeId == _nodeId && e.Kind == EndpointKind.Container)
            ?? throw Refuse.NotFound("endpoint", reference, "the endpoint is not on this node",
                "run the command on the endpoint's own node; see 'overlaynet endpoint ls'");
        // The container's own word is about all that it serves; Consul's clients speak of one registration.
        var servers = _follower.Current.FindBackend(reference) is { } one && one.Id != endpoint.Id
            ? [one]
            : _follower.Current.BackendsOf(endpoint).ToList();
        // A first report may come between an apply and the planning of its checks.
        if (_reconciler.AppliedRevision > 0 && servers.TrueForAll(server => _prober.Standing(server.Id) is null))
            Replan();
        if (servers.Count(
            server => _prober.Say(server.Id, outcome,
                word.Note ?? (word.Status == "fail" ? "the application reported a failure" : ""))) == 0)
            throw Refuse.Conflict("no-ttl-check", "endpoint", endpoint.Name,
                "the endpoint's service has no ttl health check, so it does not accept status reports",
                "add a ttl check: overlaynet service update --health ttl:30s NAME");
        foreach (var server in servers)
            Reported?.Invoke(server.Id, word);
    }

    /// <summary>Gives one backend's TTL check, if it has one, the result of checks that run elsewhere in this daemon.</summary>
    public void Relay(string backendId, CheckOutcome outcome, string reason) => _prober.Say(backendId, outcome, reason);

    /// <summary>While no manager decides, every node checks the external backends that it uses.</summary>
    public void CheckAllExternals(bool all)
    {
        if (Interlocked.Exchange(ref _allExternals, all) != all && _reconciler.AppliedRevision > 0)
            Replan();
    }

    /// <summary>On a node without a registry: what this node itself has found.</summary>
    public IReadOnlyList<ProberView> Probers(string endpointId) =>
        _prober.Standing(endpointId) is { } standing
            ? [HealthViews.Of(_follower.Current.Nodes.GetValueOrDefault(_nodeId)?.Name ?? _nodeId, standing, _time.GetUtcNow())]
            : [];

    /// <inheritdoc cref="HealthProber.Standing"/>
    public CheckStanding? Standing(string backendId) => _prober.Standing(backendId);

    /// <summary>Of what is held, only a manager knows more than this.</summary>
    public string? Held(string endpointId) =>
        _follower.Held.ContainsKey(endpointId)
            ? "the backend is missing from the restored cluster state, but stays in use until its node registers it again " +
                "or it stops responding"
            : null;

    /// <inheritdoc cref="HealthProber.Trust"/>
    public (int Targets, int Silent, bool Distrusted) Trust() => _prober.Trust();

    /// <summary>Checks that are under way.</summary>
    public int Running => _prober.Running;

    public void Dispose()
    {
        _processes.Dispose();
        _prober.Dispose();
    }

    private void Wake() => _report.Set();

    private void Replan()
    {
        lock (_gate)
        {
            if (!_follower.Synced)
                return;
            var snapshot = _follower.Current;
            var checks = CheckPlan.Of(snapshot, _nodeId,
                [.. Volatile.Read(ref _tasks).Tasks, .. _follower.Held.Keys.Select(id => new ProbeTask { EndpointId = id, Reach = true })],
                _allExternals);
            var built = _reconciler.AppliedRevision;
            _prober.Apply(checks
                .Where(entry => snapshot.FindBackend(entry.Key)!.State != EndpointState.Starting || snapshot.Revision <= built)
                .ToDictionary());
            foreach (var check in checks.Values.Where(
                check => check is { Own: true, InUse: true, Reach: false } && check.TaskNetns.Length > 0))
                _processes.Expect(check);
            _processes.Forget(checks.Where(entry => entry.Value.Own).Select(entry => entry.Key).ToHashSet());
        }
    }

    private void Take(ProbeTasks tasks)
    {
        if (tasks.Version == Volatile.Read(ref _tasks).Version)
            return;
        Volatile.Write(ref _tasks, tasks);
        Replan();
    }

    private async Task<TimeSpan> ReportAsync(CancellationToken cancellation)
    {
        await Task.Delay(Together, _time, cancellation);
        var (targets, silent, distrusted) = _prober.Trust();
        Say(distrusted, targets, silent);
        var full = _fullReportAt == 0 || _time.GetElapsedTime(_fullReportAt) >= FullReportInterval(targets);
        var (revision, flows) = _flows();
        var report = new HealthReport
        {
            NodeId = _nodeId,
            Full = full,
            Targets = targets,
            Silent = silent,
            Distrusted = distrusted,
            Standings = _prober.Standings(full),
            Signs = Volatile.Read(ref _signs),
            MissingIpVersions = Interlocked.Exchange(ref _ipVersions, null),
            Flows = flows,
            FlowsRevision = revision,
        };
        // An empty report is skipped, unless a drain waits to hear that this node has no connections.
        if (!full && report.Standings.Count == 0 && flows.Count == 0 && report.Signs.Count == 0 && report.MissingIpVersions is null
            && (revision == _reportedRevision || !IsAnyDraining()))
            return FullReportInterval(targets);
        try
        {
            using var timeout = cancellation.WithTimeout(CallTimeout);
            Take((await _registry.SendAsync(AgentsApi.ReportHealth.For(_nodeId), report, timeout.Token)).Answer);
            _reportedRevision = revision;
            if (full)
                _fullReportAt = _time.GetTimestamp();
            _trouble = null;
        }
        catch (Exception e) when (e is RegistryException or HttpRequestException or IOException or OperationCanceledException
            && !cancellation.IsCancellationRequested)
        {
            HealthMetrics.ReportsLost.Add(1);
            if (_trouble != e.Reason())
                Log.NotReported(_logger, e.Reason());
            _trouble = e.Reason();
            // Whoever answers next may know nothing: everything is said again.
            _fullReportAt = 0;
            await Task.Delay(Retry, _time, cancellation);
            Wake();
        }
        return FullReportInterval(targets);
    }

    /// <summary>What changes is reported at once; this is how often the rest is repeated for a manager that does not know it.</summary>
    private TimeSpan FullReportInterval(int targets) =>
        targets > FewTargets || _follower.Current.Nodes.Count > FewNodes ? FullOfMany : FullOfFew;

    private void Say(bool distrusted, int targets, int silent)
    {
        if (distrusted == _distrusted)
            return;
        _distrusted = distrusted;
        var node = _follower.Current.Nodes.GetValueOrDefault(_nodeId)?.Name ?? _nodeId;
        _events("health", distrusted ? "distrust" : "trust", node,
            distrusted
                ? $"{silent} of {targets} checked backends do not respond; this node's health check results are ignored as unreliable"
                : $"this node's health check results are used again: only {silent} of {targets} checked backends do not respond",
            _follower.Current.Revision);
    }

    private async Task FollowTasksAsync(CancellationToken cancellation)
    {
        try
        {
            using var timeout = cancellation.WithTimeout(PollTimeout);
            Take(await _registry.WaitForProbeTasksAsync(_nodeId, Volatile.Read(ref _tasks).Version, timeout.Token));
        }
        catch (Exception e) when (e is RegistryException or HttpRequestException or IOException or OperationCanceledException
            && !cancellation.IsCancellationRequested)
        {
            await Task.Delay(Retry, _time, cancellation);
        }
    }

    /// <summary>Every look is told, also the first that shows nothing any more.</summary>
    private void ReadSigns()
    {
        var before = Volatile.Read(ref _signs);
        if (before.Count == 0 && !HealthTargets.EjectingServices(_follower.Current).Any())
            return;
        var signs = PassiveSigns.Read(_follower.Current, _nodeId);
        Volatile.Write(ref _signs, signs);
        if (before.Count + signs.Count > 0)
            Wake();
    }

    private async Task<TimeSpan> ReadFamiliesAsync(ListeningFamilies families, CancellationToken cancellation)
    {
        await Task.Delay(ListeningFamilies.Often, _time, cancellation);
        if (families.Read(_follower.Current) is { Count: > 0 } differences)
        {
            Volatile.Write(ref _ipVersions, differences);
            Wake();
        }
        return families.HasNewBackends ? TimeSpan.Zero : families.HasBackends ? ListeningFamilies.Seldom : Loop.UntilWoken;
    }

    /// <summary>While something is drained, flows are counted often: somebody waits for the last to end.</summary>
    private TimeSpan CountFlows()
    {
        // Nothing is drained until the registry says otherwise.
        if (_flows().Flows.Count == 0 && !IsAnyDraining())
            return Loop.UntilWoken;
        _reconciler.Wake();
        Wake();
        return TimeSpan.Zero;
    }

    private bool IsAnyDraining() =>
        _follower.Current.Ailing.Concat(_follower.Current.Externals).Any(endpoint => endpoint.State == EndpointState.Draining);

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Warning, "cannot report health check results to a manager; retrying: {Reason}")]
        public static partial void NotReported(ILogger logger, string reason);
    }
}
