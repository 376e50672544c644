using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel.Loops;
using OverlayNet.Vip.Health;

namespace OverlayNet.Daemon.Health;

internal sealed partial class HealthDesk
{
    // What clients select by.
    private static readonly string[] SubsetLabels = ["zone", "tag"];
    private static readonly TimeSpan PeerGrace = TimeSpan.FromMilliseconds(500);
    private readonly Dictionary<string, IReadOnlyList<Node>> _probers = [];
    private Snapshot _probersAmong = Snapshot.Empty;

    /// <summary>What follows from what is known now; also brings questions to peers, held endpoints and their view up to date.</summary>
    private List<HealthChange> Decide(Snapshot snapshot)
    {
        lock (_gate)
        {
            var now = _time.GetTimestamp();
            var cases = Cases(snapshot, now);
            Question(cases, snapshot, now);
            var changes = new List<HealthChange>();
            var held = new Dictionary<string, string>();
            foreach (var of in cases.Values.GroupBy(c => c.Backend.ServiceId ?? ""))
                Supervisor.Guard(Name, of.Key, () => DecideService(snapshot, [.. of], now, changes, held));
            PostTasks(snapshot, cases);
            SayHeld(snapshot, held);
            return changes;
        }
    }

    /// <summary>Every endpoint that anything may follow for.</summary>
    private Dictionary<string, Case> Cases(Snapshot snapshot, long now)
    {
        var cases = new Dictionary<string, Case>();
        var outliers = OutliersOf(snapshot, now);
        var suspects = snapshot.Ailing.Concat(outliers.Keys.Select(snapshot.FindBackend).OfType<Backend>())
            .ToLookup(backend => backend.Endpoint.NodeId);
        var hearsMost =
            snapshot.Nodes.Values.Count(node =>
                _registry.Heartbeats.SinceHeard(node.Id) < _options.SilentAfter) * 2 >= snapshot.Nodes.Count;
        foreach (var node in snapshot.Nodes.Values)
        {
            var reports = _nodes.GetValueOrDefault(node.Id);
            var silence = _registry.Heartbeats.SinceHeard(node.Id) ?? TimeSpan.Zero;
            var silent = silence >= _options.SilentAfter || node.State != NodeState.Ready;
            // What it said before it fell silent is no reason to take anything back when it returns.
            if (silent)
                reports?.Standings.Clear();
            else if (reports is not { Standings.Count: > 0 } && !suspects.Contains(node.Id))
                continue;
            var knowsUntil = silent ? KnowsUntil(snapshot, node) : long.MaxValue;
            // On a node that is heard, nothing follows for what is healthy or starting unless a check or a client says something.
            var reported = reports?.Standings.Keys.Select(snapshot.FindBackend).OfType<Backend>().Where(one => one.Node?.Id == node.Id);
            foreach (var backend in silent ? snapshot.BackendsOn(node.Id) : suspects[node.Id].Concat(reported ?? []))
            {
                if (backend.Endpoint.Kind != EndpointKind.Container || Phase(backend.StoredState) is not { } phase)
                    continue;
                // A paused container fails every check, which must not delay its return.
                if (!silent && backend.Runtime == RuntimeState.Paused)
                    continue;
                var check = HealthTargets.CheckOf(snapshot, backend);
                if (silent ? phase == HealthPhase.Starting : check is null && phase == HealthPhase.Healthy)
                    continue;
                var heard = reports?.Standings.GetValueOrDefault(backend.Id);
                if (heard is not null && _time.GetElapsedTime(heard.At, now) > _options.ReportsGoodFor)
                    heard = null;
                // Passing the check of its previous service does not admit it to a new one.
                if (phase == HealthPhase.Starting && heard?.Standing.Service is { } checkedFor
                    && checkedFor != snapshot.Services.GetValueOrDefault(backend.ServiceId ?? "")?.Name)
                    heard = null;
                // Most are well, or nothing is known of them: nothing follows.
                var outlier = outliers.TryGetValue(backend.Id, out var found) ? found : (Outlier?)null;
                if (phase == HealthPhase.Healthy && !silent
                    && outlier is null && (heard is null || RiseFall.IsSuccess((ProbeOutcome)heard.Standing.Outcome)))
                    continue;
                cases[backend.Id] = new Case
                {
                    Backend = backend,
                    Check = check ?? HealthTargets.Reach(null),
                    Checked = check is not null,
                    Status = new HealthStatus(phase, backend.StateSinceUnixMs, backend.RampEighths),
                    Own = silent ? null : heard?.Standing,
                    Silent = silent,
                    Silence = silence,
                    KnowsUntilUnixMs = knowsUntil,
                    HearsMost = hearsMost,
                    Outlier = outlier,
                    OwnTrusted = !silent && reports?.Distrusted != true,
                };
            }
        }
        foreach (var server in snapshot.Externals)
        {
            if (Phase(server.StoredState) is not { } phase || HealthTargets.CheckOf(snapshot, server) is not { } check)
                continue;
            cases[server.Id] = new Case
            {
                Backend = server,
                Check = check,
                Checked = true,
                Status = new HealthStatus(phase, server.StateSinceUnixMs, server.RampEighths),
                Own = ExternalProbers.Agree([.. ProbersOf(snapshot, server).Where(IsHeard).Select(node => Word(node.Id, server.Id))]),
                OwnTrusted = true,
            };
        }
        return cases;

        bool IsHeard(Node node) => (_registry.Heartbeats.SinceHeard(node.Id) ?? TimeSpan.Zero) < _options.SilentAfter
            && _nodes.GetValueOrDefault(node.Id) is not { Distrusted: true };

        CheckStanding? Word(string node, string server) =>
            _nodes.GetValueOrDefault(node)?.Standings.GetValueOrDefault(server) is { } heard
                && _time.GetElapsedTime(heard.At, now) <= _options.ReportsGoodFor ? heard.Standing : null;
    }

    /// <summary>When a silent node stopped getting updates. Of an unadmitted one, only its own containers tell that.</summary>
    private long KnowsUntil(Snapshot snapshot, Node node) => node.Unadmitted
        ? snapshot.EndpointsOf(node).Where(one => one.Kind == EndpointKind.Container).Max(one => (long?)one.CreatedAtUnixMs) ?? 0
        : (_time.GetUtcNow() - _registry.Heartbeats.Silence(node.Id)).ToUnixTimeMilliseconds();

    /// <summary>Cached while only containers change.</summary>
    private IReadOnlyList<Node> ProbersOf(Snapshot snapshot, Backend external)
    {
        if (snapshot.EndpointChangesSince(_probersAmong)?.SelectMany(one => one.Versions).All(one => one.Kind != EndpointKind.Node) != true)
            _probers.Clear();
        _probersAmong = snapshot;
        return _probers.TryGetValue(external.Id, out var known)
            ? known
            : _probers[external.Id] = [.. ExternalProbers.Of(snapshot, external)];
    }

    /// <summary>Opens doubts where silence has to be confirmed, and closes those that are over.</summary>
    private void Question(Dictionary<string, Case> cases, Snapshot snapshot, long now)
    {
        foreach (var id in _doubts.Keys.Where(id => !cases.TryGetValue(id, out var c) || !c.Doubtful).ToList())
        {
            _doubts.Remove(id, out var doubt);
            foreach (var peer in doubt!.Peers)
                _nodes.GetValueOrDefault(peer)?.Standings.Remove(id);
        }
        var peers = new ProbingPeers(snapshot, snapshot.Nodes.Values.Where(node => CanProbe(node, now)).Select(node => node.Id));
        foreach (var (id, c) in cases)
        {
            if (!c.Doubtful)
                continue;
            if (!_doubts.TryGetValue(id, out var doubt))
                _doubts[id] = doubt = new Doubt { Since = now };
            doubt.Reach = !c.Checked || !HealthTargets.NeedsPort(c.Check.Kind);
            doubt.Peers = peers.For(id, c.Backend.Endpoint, c.KnowsUntilUnixMs, c.Silent ? Math.Max(1, c.Check.Peers) : c.Check.Peers);
            foreach (var peer in doubt.Peers)
            {
                if (_nodes.GetValueOrDefault(peer)?.Standings.GetValueOrDefault(id) is not { } heard || heard.At < doubt.Since)
                    continue;
                if (RiseFall.IsSuccess((ProbeOutcome)heard.Standing.Outcome))
                    c.PeersPassing++;
                else
                    c.PeersFailing++;
            }
            c.PeersAsked = doubt.Peers.Count;
            c.Overdue = _time.GetElapsedTime(doubt.Since, now) > TimeSpan.FromMilliseconds(c.Check.TimeoutMs) + PeerGrace;
        }
    }

    /// <summary>The node sends heartbeats and reports, and trusts its own results.</summary>
    private bool CanProbe(Node node, long now) => node.State == NodeState.Ready
        && _registry.Heartbeats.SinceHeard(node.Id) < _options.SilentAfter
        && _nodes.GetValueOrDefault(node.Id) is { Distrusted: false } reports
        && _time.GetElapsedTime(reports.At, now) < _options.ReportsGoodFor;

    private void DecideService(Snapshot snapshot, List<Case> cases, long now, List<HealthChange> changes, Dictionary<string, string> held)
    {
        var nowUnixMs = _time.GetUtcNow().ToUnixTimeMilliseconds();
        var service = cases[0].Backend.ServiceId is { } id ? snapshot.Services.GetValueOrDefault(id) : null;
        foreach (var c in cases)
            c.Ruling = Judge(c, confirm: false);
        Eject(snapshot, service, cases);
        var questioned = Questioned(snapshot, service, cases, nowUnixMs);
        foreach (var c in cases)
        {
            var subset = questioned.GetValueOrDefault(c.Backend.Id);
            // What is ejected has been confirmed, and is a tenth of the service at most.
            if (subset is not null && c is { Ruling: Ruling.Withdraw, Ejected: false })
            {
                c.Ruling = Judge(c, confirm: true);
                // Nobody else can be asked: then its own node has to find the same once more. An application need not repeat itself.
                if (c.Ruling == Ruling.Withdraw && (c.PeersAsked == 0 || c.OwnWord)
                    && !c.Silent && c.Check.Kind != CheckKind.Ttl && (c.Own?.InARow ?? 0) <= c.Check.Failures)
                    c.Ruling = Ruling.Wait;
            }
            if (WhyHeld(c, subset) is { } why)
                held[c.Backend.Id] = why;
            var passing = c.Silent ? c.PeersPassing > 0 : c.Own?.Passing == true;
            var times = Times(c, service);
            var next = HealthMachine.Next(c.Status, c.Ruling, passing, c.Silent, c.Own?.Outcome == CheckOutcome.Gone && subset is null,
                times, nowUnixMs);
            if (next != c.Status)
                changes.Add(new HealthChange(c.Backend.Id, c.Backend.StoredState, State(next.Phase), next.Eighths, next.SinceUnixMs,
                    Reason(c, next), c.Ejected && !next.Serves));
        }
    }

    private Ruling Judge(Case c, bool confirm)
    {
        // A node that is silent only just now is wondered about, no more.
        if (c.Silent && c.Silence < _options.WithdrawAfter && c.Backend.Node?.State == NodeState.Ready)
            return Ruling.Wait;
        // Nobody can be asked, and its lease is over: that decides, while most others are heard (else it is this manager that
        // hears nothing) and while it would not empty the service.
        if (c is { Silent: true, PeersAsked: 0, HearsMost: true, Backend.Node: { } node } && !confirm && HasTimedOut(node))
            return Ruling.Withdraw;
        // What an application says of itself, or a command finds inside its container, is no question of who reaches it.
        if (c.OwnWord)
            return c.Own?.Passing == false ? Ruling.Withdraw : Ruling.Keep;
        var verdict = c.Own?.Passing switch { true => Verdict.Passing, false => Verdict.Failing, _ => Verdict.Unknown };
        return Jury.Judge(
            new Ballot(verdict, (ProbeOutcome)(c.Own?.Outcome ?? CheckOutcome.NoAnswer), c.OwnTrusted, c.PeersAsked, c.PeersPassing,
                c.PeersFailing, c.Overdue), confirm);
    }

    /// <summary>
    /// A manager that has just started has not heard from the nodes that could probe yet. An unadmitted node's heartbeats are refused,
    /// so its silence says nothing.
    /// </summary>
    private bool HasTimedOut(Node node) => node is { State: NodeState.Unmanaged or NodeState.Down, Unadmitted: false }
        && (_registry.Heartbeats.SinceHeard(node.Id) is not null || _registry.Heartbeats.IsSilent(node.Id));

    /// <summary>Which of those that would go are too many at once; those that went just before count as going too.</summary>
    private IReadOnlyDictionary<string, string> Questioned(Snapshot snapshot, Service? service, List<Case> cases, long nowUnixMs)
    {
        var leaving = new HashSet<string>();
        foreach (var c in cases)
        {
            if (c.Ruling == Ruling.Withdraw && c.Status.Serves)
                leaving.Add(c.Backend.Id);
        }
        if (leaving.Count == 0 || service is null)
            return new Dictionary<string, string>();
        var members = new List<GuardedMember>();
        foreach (var backend in snapshot.BackendsOf(service).Own.All)
        {
            var justGone = backend.IsFailing && nowUnixMs - backend.StateSinceUnixMs < _options.ShrinkWindow.TotalMilliseconds;
            if (justGone)
                leaving.Add(backend.Id);
            members.Add(new GuardedMember(backend.Id, justGone || backend.IsPassing,
                [.. SubsetLabels.Where(backend.Labels.ContainsKey).Select(label => $"{label}={backend.Labels[label]}")]));
        }
        return ShrinkGuard.Questioned(members, leaving, service.Health?.ShrinkPercent ?? 50);
    }

    private static string? WhyHeld(Case c, string? subset)
    {
        if (!c.Status.Serves)
            return null;
        if (c is { Outlier: { } outlier, Ruling: not Ruling.Withdraw } && c.Own is not { Passing: false })
            return $"{Clients(outlier)}, but " +
                (c.Confirmed ? "the service's eject limit is reached (--health-option eject)" : "no health check confirms the failure") +
                ", so the backend stays in use";
        var fails = c.Own is { Passing: false };
        if (fails && !c.OwnTrusted && c.Ruling != Ruling.Withdraw)
            return $"the health check from the backend's node fails ({c.Own!.Reason}), " +
                "but is ignored because most checks from that node time out";
        return c.Ruling switch
        {
            Ruling.OneSided =>
                "one-sided failure: the backend's node " +
                    $"{(c.Silent ? "sends no heartbeat" : $"cannot reach the backend ({c.Own?.Reason})")}, " +
                    $"but {c.PeersPassing} of {c.PeersAsked} other nodes reach the backend",
            Ruling.Wait when subset is not null && fails =>
                $"too many backends of {(subset.Length == 0 ? "the service" : subset)} would be removed at once; " +
                    "waiting for another node to confirm the failure",
            Ruling.Keep when c.Silent && c.PeersPassing > 0 =>
                $"the backend's node sends no heartbeat, but {c.PeersPassing} of {c.PeersAsked} other nodes reach the backend",
            _ => null,
        };
    }

    private static string Reason(Case c, HealthStatus next) => next.Phase switch
    {
        HealthPhase.Unhealthy when c.Ejected =>
            $"ejected: {Clients(c.Outlier!.Value)}, and " + (c.OwnFailed
                ? $"its health check fails: {c.Own!.Reason}"
                : $"{c.PeersFailing} of {c.PeersAsked} other nodes cannot reach it"),
        HealthPhase.Unhealthy =>
            $"{c.Own?.Reason ?? "other nodes cannot reach the backend"}" +
                $"{(c.PeersFailing > 0 ? $", confirmed by {c.PeersFailing} of {c.PeersAsked} other nodes" : "")}",
        HealthPhase.Unreachable =>
            $"no heartbeat from the backend's node for {c.Silence.TotalSeconds:0.0} s, " +
                $"and {c.PeersFailing} of {c.PeersAsked} other nodes cannot reach the backend",
        HealthPhase.Recovering => next.Eighths > 2
            ? $"slow start: the backend has {next.Eighths}/8 of its full weight"
            : "the backend passes its health check again",
        _ => "",
    };

    private static HealthTimes Times(Case c, Service? service) => new(
        c.Check.HoldMs > 0 ? c.Check.HoldMs : (c.Check.Failures - 1L) * c.Check.IntervalMs,
        service is { SlowStartSeconds: > 0 } ? service.SlowStartSeconds * 1000L : c.Check.RampMs);

    private void PostTasks(Snapshot snapshot, Dictionary<string, Case> cases)
    {
        var tasks = _doubts
            .SelectMany(
                doubt => doubt.Value.Peers.Select(
                    peer => (Peer: peer, Task: new ProbeTask { EndpointId = doubt.Key, Reach = doubt.Value.Reach })))
            .ToLookup(entry => entry.Peer, entry => entry.Task);
        foreach (var node in snapshot.Nodes.Keys.Where(node => tasks.Contains(node) || _boards.ContainsKey(node)))
            Board(node).Ask([.. tasks[node].OrderBy(task => task.EndpointId, StringComparer.Ordinal)]);
        foreach (var gone in _nodes.Keys.Where(node => !snapshot.Nodes.ContainsKey(node)).ToList())
        {
            _nodes.Remove(gone);
            _boards.Remove(gone);
        }
    }

    /// <summary>Tells of what is held, once when it begins and once when it ends.</summary>
    private void SayHeld(Snapshot snapshot, Dictionary<string, string> held)
    {
        foreach (var (id, why) in held)
        {
            var begins = !_held.ContainsKey(id);
            _held[id] = why;
            // Every manager holds it; the one that its node is at home with says so.
            if (!begins || !Speaks(snapshot, id))
                continue;
            var name = snapshot.FindBackend(id)?.Name ?? id;
            HealthMetrics.Held.Add(1);
            Log.Held(_logger, id, name, why);
            _events?.Append("endpoint", "held", name, why, snapshot.Revision);
        }
        foreach (var id in _held.Keys.Where(id => !held.ContainsKey(id)).ToList())
        {
            _held.Remove(id);
            if (snapshot.FindBackend(id) is { } endpoint && Speaks(snapshot, id))
                _events?.Append("endpoint", "released", endpoint.Name,
                    "the backend is no longer kept in use despite a suspected failure", snapshot.Revision);
        }
    }

    /// <summary>Without a word of its node, which manager heard it last says nothing: then each speaks.</summary>
    private bool Speaks(Snapshot snapshot, string endpointId) =>
        snapshot.FindBackend(endpointId)?.Endpoint is not { } endpoint
            || _nodes.GetValueOrDefault(endpoint.NodeId) is not { Direct: false };

    private static HealthPhase? Phase(EndpointState state) => state switch
    {
        EndpointState.Starting => HealthPhase.Starting,
        EndpointState.Healthy => HealthPhase.Healthy,
        EndpointState.Recovering => HealthPhase.Recovering,
        EndpointState.Unhealthy => HealthPhase.Unhealthy,
        EndpointState.Unreachable => HealthPhase.Unreachable,
        // What an operator decided is not health's to change.
        _ => null,
    };

    private static EndpointState State(HealthPhase phase) => phase switch
    {
        HealthPhase.Starting => EndpointState.Starting,
        HealthPhase.Healthy => EndpointState.Healthy,
        HealthPhase.Recovering => EndpointState.Recovering,
        HealthPhase.Unhealthy => EndpointState.Unhealthy,
        _ => EndpointState.Unreachable,
    };

    /// <summary>One endpoint while it is decided on.</summary>
    private sealed class Case
    {
        public required Backend Backend { get; init; }
        public required HealthCheck Check { get; init; }

        /// <summary>Its service asks for checks; otherwise only its node's death matters.</summary>
        public required bool Checked { get; init; }
        public required HealthStatus Status { get; init; }

        /// <summary>What its own node found; null: nothing, or nothing that is still good.</summary>
        public CheckStanding? Own { get; init; }
        public bool OwnTrusted { get; init; }
        public bool Silent { get; init; }
        public TimeSpan Silence { get; init; }

        /// <summary>Its node cannot answer nodes that came into the network later, so their probes would say nothing.</summary>
        public long KnowsUntilUnixMs { get; init; } = long.MaxValue;

        /// <summary>The manager hears at least half of all nodes: that it does not hear this one is not its own fault.</summary>
        public bool HearsMost { get; init; }
        public int PeersAsked { get; set; }
        public int PeersPassing { get; set; }
        public int PeersFailing { get; set; }
        public bool Overdue { get; set; }
        public Ruling Ruling { get; set; }

        /// <summary>Clients fare badly with it.</summary>
        public Outlier? Outlier { get; init; }
        public bool Ejected { get; set; }
        public bool OwnFailed => Own is { } own && !RiseFall.IsSuccess((ProbeOutcome)own.Outcome);

        /// <summary>An active check finds what clients find; one is enough where so many clients agree.</summary>
        public bool Confirmed => OwnFailed || PeersFailing > PeersPassing;

        /// <summary>Its check is one that only its own node can do, or several nodes have been heard already.</summary>
        public bool OwnWord => Checked && !Silent && (Backend.Origin == BackendOrigin.External || !HealthTargets.NeedsPort(Check.Kind));

        /// <summary>In use, and somebody finds silence: others are asked.</summary>
        public bool Doubtful => Status.Serves
            && (Silent || Outlier is not null || (!OwnWord && Own is { } own && !RiseFall.IsSuccess((ProbeOutcome)own.Outcome)));
    }
}
