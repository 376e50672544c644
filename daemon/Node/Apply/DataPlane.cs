using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Overlay;
using OverlayNet.Vip;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Daemon.Apply;

/// <summary>
/// The three parts in their order. Adding goes FDB → balancer → DNS. When something goes away, two more steps keep
/// the reverse order: first everything old and new together, then names, then balancers, then paths.
/// </summary>
internal sealed partial class DataPlane(
    IOverlay overlay,
    BalancerSet balancers,
    IDnsPart dns,
    Action<OverlayConfig> watch,
    EventLogger events,
    AppliedTraces traces,
    TimeProvider time,
    ILogger<DataPlane> logger) : IDataPlane
{
    private const int MaxReportedErrors = 10;
    private readonly PartRecord _overlayPart = new("overlay"), _vipPart = new("vip"), _dnsPart = new("dns");
    private Applied? _applied;
    private readonly DnsPlanner _dnsPlanner = new();
    private readonly ResyncRounds _rounds = new(time);

    // The ids of the endpoints that drain, by the plan of a network's services.
    private readonly ConditionalWeakTable<IReadOnlyList<VipService>, List<string>> _leaving = [];

    // What failed or was damaged is not as remembered, and the next application compares it: everything, or these networks.
    private bool _troubled;
    private ImmutableHashSet<string> _troubledNetworks = [];

    /// <summary>How many networks are built on this node.</summary>
    public int NetworkCount => _applied?.Overlay.Networks.Count ?? 0;

    /// <summary>How each part fared last, for status.</summary>
    public IReadOnlyList<PartStatus> Parts => [_overlayPart.Status, _vipPart.Status, _dnsPart.Status];

    /// <summary>Called after each application with what it was planned from and the plan, on the reconciler's thread.</summary>
    public Action<Snapshot, OverlayConfig>? OverlayApplied { get; init; }

    /// <summary>What the balancers said last.</summary>
    public VipReport? Vip { get; private set; }

    /// <summary>Flows of this node's clients to a service's real servers, over every path, also of such as drain or are removed.</summary>
    public IReadOnlyList<RealServerStatistics> ReadFlows(string serviceId)
    {
        var config = _applied?.Vip ?? VipConfig.Empty;
        return
        [
            .. balancers.ReadStatistics(config with
            {
                Networks =
                [
                    .. config.Networks.Where(network => network.Services.Any(service => service.Id == serviceId))
                        .Select(network => network with { Services = [.. network.Services.Where(service => service.Id == serviceId)] }),
                ],
            }).Where(entry => entry.ServiceId == serviceId),
        ];
    }

    /// <summary>The same for all services at once.</summary>
    public IReadOnlyList<RealServerStatistics> ReadFlows() => _applied is { } applied ? balancers.ReadStatistics(applied.Vip) : [];

    /// <summary>
    /// Answers again where the daemon before this one did: by the snapshot and on the sockets that it left. What its names point
    /// at is still in the kernel, and a resync may take longer than a client waits for its answer.
    /// </summary>
    public void Resume(PlanInput input)
    {
        var config = _dnsPlanner.Plan(input);
        dns.Resume(config, AnsweredNetworks(input, config, null, _ => true), DnsPlanner.PlanRedirects(input));
    }

    public ApplyOutcome Apply(PlanInput input, Resync resync)
    {
        var spans = traces.BeginApply(input.Snapshot.Revision, input.Node.NodeId);
        try
        {
            return ApplyAll(input, resync);
        }
        finally
        {
            foreach (var span in spans.Reverse())
                span.Dispose();
        }
    }

    private ApplyOutcome ApplyAll(PlanInput input, Resync resync)
    {
        var (started, used) = (time.GetTimestamp(), Environment.CpuUsage.TotalTime);
        var snapshot = input.Snapshot;
        var whole = resync.Whole || _applied is null || _troubled;
        var errors = new Dictionary<string, string>();
        // A difference although nothing else is desired than before was made by somebody else.
        var repairing = _applied is { } last && input.HasSameFacts(last.Input) && input.HasSameObjects(last.Input);
        var known = !whole && input.HasSameFacts(_applied!.Input) ? _applied : null;
        var overlayNext = OverlayPlanner.Plan(input, known is null ? null : (known.Input, known.Overlay));
        var vipNext = VipPlanner.Plan(input, known is null ? null : (known.Input, known.Vip));
        if (!repairing)
            _rounds.NoteChange();
        var turn = resync.Periodic && !whole ? _rounds.Next(overlayNext.Networks.Select(n => n.Name), snapshot.Revision) : null;
        var scope = resync.Notified with
        {
            Host = resync.Periodic || resync.Notified.Host,
            Networks = resync.Notified.Networks.Union(_troubledNetworks).Union(turn?.Networks ?? []),
        };
        var hasNewNetworkPlan = _applied?.Overlay.Networks.SequenceEqual(overlayNext.Networks, ReferenceEqualityComparer.Instance) != true;
        // Until it is through: a fault on the way leaves what nobody remembers.
        _troubled = true;
        var pass = new Pass(input, whole, scope, repairing, errors);
        if (_applied is { } before && !OverlayPlanner.Adds(before.Overlay, overlayNext) && !VipPlanner.Adds(before.Vip, vipNext))
        {
            // Things only go, or nothing changes: names first, paths last.
            ApplyDns(pass, overlayNext);
            ApplyVip(pass, before.Vip, vipNext);
            ApplyOverlay(pass, before.Overlay, overlayNext);
        }
        else
        {
            var overlayBoth = _applied is null ? overlayNext : OverlayPlanner.Union(_applied.Overlay, overlayNext);
            var vipBoth = VipPlanner.Union(_applied?.Vip ?? VipConfig.Empty, vipNext);
            ApplyOverlay(pass, _applied?.Overlay, overlayBoth);
            ApplyVip(pass, _applied?.Vip, vipBoth);
            ApplyDns(pass, overlayNext);
            // What was compared a moment ago need not be again.
            var rest = pass with { Whole = false, Scope = OverlayScope.Nothing, Repairing = false };
            ApplyVip(rest, vipBoth, vipNext);
            ApplyOverlay(rest, overlayBoth, overlayNext);
        }
        // The overlay may just have moved a default route, which decides how the container's other networks publish its ports.
        if (_applied is not null && VipPlanner.WithReattachedContainers(_applied.Vip, vipNext) is { IsEmpty: false } reattached)
            ApplyVip(pass with { Whole = false, Scope = OverlayScope.Nothing with { Networks = reattached } }, vipNext, vipNext);
        _applied = new Applied(input, overlayNext, vipNext, pass.Reported);
        OverlayApplied?.Invoke(snapshot, overlayNext);
        Draining = CountDraining(vipNext);
        _troubledNetworks = [.. overlayNext.Networks.Select(network => network.Name).Where(pass.Troubled.Contains)];
        _troubled = false;
        var took = time.GetElapsedTime(started);
        if (whole)
            _rounds.Restart();
        // The process's time counts other work too, and the clock's counts waiting: the lesser is nearer. A turn that came together
        // with a change says nothing about what comparing costs.
        else if (turn is not null && repairing && pass.Troubled.Count == 0)
            _rounds.Spent(TimeSpan.FromTicks(Math.Min(took.Ticks, (Environment.CpuUsage.TotalTime - used).Ticks)));
        DaemonInstruments.Apply.Record(took.TotalSeconds, DaemonInstruments.Tag("scope", whole || turn is not null ? "whole" : "change"));
        Log.Applied(logger, snapshot.Revision, whole ? overlayNext.Networks.Count : scope.Networks.Count, took.TotalMilliseconds);
        return new ApplyOutcome
        {
            Revision = snapshot.Revision,
            ComparedRevision = whole ? snapshot.Revision : turn?.Completes,
            HasNewNetworkPlan = hasNewNetworkPlan,
            Errors = errors,
            Ready = pass.Ready,
            Gone = [.. pass.Gone],
        };
    }

    /// <summary>Live flows from this node to endpoints of weight 0, by endpoint, and the revision by which they were counted.</summary>
    public (long Revision, IReadOnlyDictionary<string, long> Flows) Draining { get; private set; } = (-1, new Dictionary<string, long>());

    /// <summary>Takes everything of this node out of the kernel, names first.</summary>
    public void Clear(PlanInput input)
    {
        dns.Clear();
        balancers.Apply(VipConfig.Empty);
        var nothing = OverlayPlanner.Plan(input with { Snapshot = Snapshot.Empty });
        overlay.Apply(nothing with { ClusterId = input.Snapshot.ClusterId, Cluster = null });
    }

    /// <summary>The differences between what is desired and what is, except those that the last application reported as errors.</summary>
    public IReadOnlyList<(string Part, string Object, string Difference)> Observe(PlanInput input)
    {
        var last = _applied;
        // What is due by time, such as the next step of a slow start, is desired only from the next application on.
        var (wantedOverlay, wantedVip) = last is not null && input.HasSameObjects(last.Input)
            ? (last.Overlay, last.Vip)
            : (OverlayPlanner.Plan(input), VipPlanner.Plan(input));
        var (plan, observed) = (overlay.Plan(wantedOverlay), balancers.Observe(wantedVip));
        bool IsNew(object difference) => last?.Reported.Contains(difference) != true;
        return
        [
            .. plan.Changes.Where(IsNew).Select(change => ("overlay", change.Network, change.What)),
            .. plan.Errors.Where(IsNew).Select(error => ("overlay", error.Network, $"{error.What}: {error.Message}")),
            .. observed.Changes.Select(change => ("vip", change.Network, $"{change.Where}: {change.What}")),
            .. observed.Errors.Where(error => !error.NamespaceGone && IsNew(error)).Select(error => ("vip", error.Network, $"{error}")),
        ];
    }

    private (long, IReadOnlyDictionary<string, long>) CountDraining(VipConfig config)
    {
        var flows = config.Networks.SelectMany(LeavingIn).Distinct().ToDictionary(id => id, _ => 0L);
        if (flows.Count == 0)
            return (config.Revision, flows);
        var draining = config.Networks.Where(network => LeavingIn(network).Count > 0);
        foreach (var statistics in balancers.ReadStatistics(config with { Networks = [.. draining] }))
        {
            if (flows.TryGetValue(statistics.EndpointId, out var count))
                flows[statistics.EndpointId] = count + statistics.LiveFlows;
        }
        return (config.Revision, flows);
    }

    private List<string> LeavingIn(VipNetwork network) => _leaving.GetOrAdd(network.Services,
        services => [.. services.SelectMany(service => service.RealServers).Where(one => one.IsLeaving).Select(one => one.EndpointId)]);

    /// <param name="before">What was applied last; null: nothing yet.</param>
    private void ApplyOverlay(Pass pass, OverlayConfig? before, OverlayConfig config)
    {
        var revision = pass.Snapshot.Revision;
        if (!pass.Whole && pass.Scope.IsEmpty && before is not null && before with { Networks = config.Networks } == config
            && before.Networks.SequenceEqual(config.Networks, ReferenceEqualityComparer.Instance))
        {
            _overlayPart.Reached(revision);
            return;
        }
        using var span = Traces.Child("apply overlay");
        // Before, so that what is taken away now is not heard as a loss; after, so that new namespaces are listened to.
        watch(config);
        var report = pass.Whole || before is null ? overlay.Apply(config) : overlay.ApplyChange(before, config, pass.Scope);
        watch(config);
        span?.SetTag("overlaynet.changes", report.Changes.Count);
        Count("overlay", report.Changes.Count, pass.Repairing ? report.Changes.Count : 0, report.Errors.Count);
        foreach (var change in report.Changes)
        {
            if (pass.Repairing)
            {
                // Balancers and listeners may have gone with what was repaired.
                pass.Troubled.Add(change.Network);
                Log.Repaired(logger, "overlay", change.Network, change.What);
                events("kernel", "mend", change.Network, change.What, revision);
            }
            else
            {
                Log.Changed(logger, "overlay", change.Network, change.What);
            }
        }
        foreach (var error in report.Errors)
        {
            pass.Troubled.Add(error.Network);
            Log.Failed(logger, "overlay", error.Network, error.What, error.Message);
            if (pass.Snapshot.Find(Kinds.Network, error.Network).Value is not { } network)
                continue;
            pass.Errors.TryAdd(network.Id, error.ToString());
            pass.Reported.UnionWith([error, new OverlayChange(error.Network, error.What)]);
        }
        foreach (var (id, endpoint) in report.Endpoints)
        {
            if (endpoint.Outcome == EndpointOutcome.Failed)
                pass.Errors[id] = string.Join("; ", report.Errors.Select(error => error.ToString()));
            if (endpoint.Outcome == EndpointOutcome.Gone)
                pass.Gone.Add(id);
            if (endpoint is { Outcome: EndpointOutcome.Ready, Interface: { } @interface })
                pass.Ready[id] = @interface;
        }
        _overlayPart.Done(revision, report.Errors.Count > 0 ? report.Errors[0].ToString() : null, time.GetUtcNow());
    }

    /// <inheritdoc cref="ApplyOverlay"/>
    private void ApplyVip(Pass pass, VipConfig? before, VipConfig config)
    {
        var revision = pass.Snapshot.Revision;
        // Docker creates a container's namespace after Join: one that was missing may be there now, although the plan is the same.
        if (!pass.Compares && before is not null && Vip?.Errors.Any(error => error.NamespaceGone) != true
            && before.Networks.SequenceEqual(config.Networks, ReferenceEqualityComparer.Instance))
        {
            _vipPart.Reached(revision);
            return;
        }
        using var span = Traces.Child("apply vip");
        var report = balancers.Apply(config with { Compared = pass.Whole ? null : pass.Scope.Networks });
        span?.SetTag("overlaynet.changes", report.Changes.Count);
        // A balancer knows what it had written, so its repairs count also when they come together with a change.
        foreach (var change in report.Changes.Where(change => change.Repaired))
            events("kernel", "mend", change.Network, $"{change.Balancer}, {change.Where}: {change.What}", config.Revision);
        var failures = report.Errors.Where(error => !error.NamespaceGone).ToList();
        Count("vip", report.Changes.Count, report.Changes.Count(change => change.Repaired), failures.Count);
        foreach (var network in failures.GroupBy(error => error.Network))
            pass.Errors[$"vip/{network.Key}"] = string.Join("; ", network.Distinct().Take(MaxReportedErrors));
        pass.Troubled.UnionWith(failures.Select(error => error.Network));
        pass.Reported.UnionWith(failures);
        var more = failures.Count > 1 ? $" (and {failures.Count - 1} more; see the log)" : "";
        _vipPart.Done(revision, failures.Count > 0 ? $"{failures[0]}{more}" : null, time.GetUtcNow());
        // What is due by time (report.NextDue, the end of a drain; the next step of a slow start) is done by the resync that comes
        // every few seconds.
        Vip = report;
    }

    private void ApplyDns(Pass pass, OverlayConfig overlayConfig)
    {
        using var span = Traces.Child("apply dns");
        var config = _dnsPlanner.Plan(pass.Input);
        var networks = AnsweredNetworks(pass.Input, config, overlayConfig, name => pass.Whole || pass.Scope.Networks.Contains(name));
        if (dns.Apply(config, networks, DnsPlanner.PlanRedirects(pass.Input), pass.Compares) is not { } failures)
        {
            _dnsPart.Reached(pass.Snapshot.Revision);
            return;
        }
        Count("dns", 0, 0, failures.Count);
        foreach (var (subject, action, error) in failures)
        {
            Log.Failed(logger, "dns", subject, action, error);
            pass.Errors.TryAdd($"dns/{subject}", error);
        }
        _dnsPart.Done(pass.Snapshot.Revision, failures is [var first, ..] ? $"{first.Subject}: {first.Message}" : null, time.GetUtcNow());
    }

    private static void Count(string part, int changes, int repaired, int errors)
    {
        DaemonInstruments.Changes.Add(changes, DaemonInstruments.Tag("part", part));
        DaemonInstruments.Repairs.Add(repaired, DaemonInstruments.Tag("part", part));
        DaemonInstruments.Errors.Add(errors, DaemonInstruments.Tag("part", part));
    }

    /// <param name="overlayConfig">Where the containers of this node are; null: not known yet.</param>
    private static List<AnsweredNetwork> AnsweredNetworks(PlanInput input, DnsConfig config, OverlayConfig? overlayConfig,
        Func<string, bool> isCompared)
    {
        var (snapshot, node) = (input.Snapshot, input.Node);
        var endpoints = overlayConfig?.Networks.ToDictionary(network => network.Netns, network => network.Endpoints);
        // Where only the host is a client, its own resolver addresses answer.
        return config.Networks.Where(network => snapshot.NodeEndpoint(node.NodeId, network.Id) is not null).Select(network =>
        {
            var netns = ObjectNames.Netns(node.NodeId, snapshot.Networks[network.Id]);
            return new AnsweredNetwork(network.Id, netns, [.. network.ListenerAddresses, .. config.FixedAddresses],
                endpoints?.GetValueOrDefault(netns) ?? [], isCompared(network.Name));
        }).ToList();
    }

    /// <summary>What the last application was made from and what it brought about.</summary>
    private sealed record Applied(PlanInput Input, OverlayConfig Overlay, VipConfig Vip, IReadOnlySet<object> Reported);

    /// <summary>One application under way.</summary>
    private sealed record Pass(PlanInput Input, bool Whole, OverlayScope Scope, bool Repairing, Dictionary<string, string> Errors)
    {
        public Snapshot Snapshot => Input.Snapshot;

        /// <summary>Balancers and names have something to look at, whether or not their plans changed.</summary>
        public bool Compares => Whole || Scope.Host || !Scope.Networks.IsEmpty;

        /// <summary>Names of networks with an error, or with damage.</summary>
        public HashSet<string> Troubled { get; } = [];

        /// <summary>The parts' errors behind <see cref="Errors"/>, and the changes that failed with them.</summary>
        public HashSet<object> Reported { get; } = [];
        public HashSet<string> Gone { get; } = [];
        public Dictionary<string, string> Ready { get; } = [];
    }

    private sealed class PartRecord(string name)
    {
        public long Revision { get; private set; } = -1;
        private string? _error;
        private DateTimeOffset? _errorAt;
        private bool _ok = true;

        public PartStatus Status => new() { Name = name, Revision = Revision, Ok = _ok, LastError = _error, LastErrorAt = _errorAt };

        /// <summary>The part had nothing to do for this revision.</summary>
        public void Reached(long revision) => Revision = revision;

        /// <summary>The last error stays readable after it has gone; <c>Ok</c> says whether it has.</summary>
        public void Done(long revision, string? error, DateTimeOffset now)
        {
            Revision = revision;
            _ok = error is null;
            if (error is not null)
                (_error, _errorAt) = (error, now);
        }
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Debug, "{Part}: network {Network}: applied kernel change: {What}")]
        public static partial void Changed(ILogger logger, string part, string network, string what);

        [LoggerMessage(2, LogLevel.Warning, "{Part}: network {Network}: repaired kernel state that was changed outside OverlayNet: {What}")]
        public static partial void Repaired(ILogger logger, string part, string network, string what);

        [LoggerMessage(3, LogLevel.Error, "{Part}: {Object}: failed to {What}: {Message}")]
        public static partial void Failed(ILogger logger, string part, string @object, string what, string message);

        [LoggerMessage(4, LogLevel.Debug,
            "applied revision {Revision} of the cluster state and compared {Compared} networks with the kernel in {Milliseconds:0.0} ms")]
        public static partial void Applied(ILogger logger, long revision, int compared, double milliseconds);
    }
}
