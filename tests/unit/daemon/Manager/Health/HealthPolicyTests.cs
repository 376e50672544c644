using OverlayNet.Contracts;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Registry;
using OverlayNet.Vip.Health;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Health;

/// <summary>Each policy alone, on values. Node a is live, and the backends b0, b1 and so on are on node b.</summary>
public sealed class HealthPolicyTests
{
    private static readonly HealthCheck Tcp = new() { Kind = CheckKind.Tcp, EjectPercent = 10 };
    private readonly ManualTime _time = new();
    private readonly ReportStore _reports;

    public HealthPolicyTests() => _reports = new(_time);

    [Theory]
    [InlineData(EndpointState.Healthy, null, 0, false)]
    [InlineData(EndpointState.Healthy, CheckOutcome.Pass, 0, false)]
    [InlineData(EndpointState.Healthy, CheckOutcome.NoAnswer, 0, true)]
    [InlineData(EndpointState.Healthy, CheckOutcome.Pass, 3, true)]
    [InlineData(EndpointState.Unhealthy, CheckOutcome.Pass, 0, true)]
    [InlineData(EndpointState.Starting, null, 0, false)]
    [InlineData(EndpointState.Starting, CheckOutcome.Pass, 0, true)]
    [InlineData(EndpointState.Starting, CheckOutcome.Pass, 3, false)]
    [InlineData(EndpointState.Draining, CheckOutcome.Refused, 0, false)]
    public void Only_a_backend_whose_state_may_change_is_a_suspect(EndpointState state, CheckOutcome? outcome, int silence, bool isSuspect)
    {
        _reports.Add(new() { NodeId = NodeB, Standings = outcome is { } found ? [Result(found)] : [] }, isDirect: true);

        Assert.Equal(isSuspect ? 1 : 0, SuspectPolicy.Find(Input(Cluster(1, state), silence), (_, _) => []).Count);
    }

    [Fact]
    public void Results_expire_and_a_full_report_replaces_them()
    {
        _reports.Add(new() { NodeId = NodeB, Standings = [Result(CheckOutcome.Pass)] }, isDirect: true);
        _time.Advance(TimeSpan.FromSeconds(90));
        _reports.Add(new() { NodeId = NodeB }, isDirect: true);
        Assert.NotNull(_reports.Result(NodeB, "b0"));
        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.Null(_reports.Result(NodeB, "b0"));

        Assert.Single(_reports.ResultsFor("b0"));
        _reports.Add(new() { NodeId = NodeB, Full = true }, isDirect: true);
        Assert.Empty(_reports.ResultsFor("b0"));
    }

    [Fact]
    public void A_peers_vote_counts_only_while_it_is_asked()
    {
        var (confirmations, input) = (new PeerConfirmations(_time), Input(Cluster(1)));
        List<Suspect> suspects = [SuspectOf(input, "b0", CheckOutcome.NoAnswer)];
        var report = new HealthReport { NodeId = NodeA, Standings = [Result(CheckOutcome.Pass)] };
        _reports.Add(report, isDirect: true);
        _time.Advance(TimeSpan.FromSeconds(1));

        Assert.Equal(new PeerVotes(1, 0, 0, Overdue: false), confirmations.Update(input, suspects)[0].Peers);
        Assert.Equal([new ProbeTask { EndpointId = "b0" }], confirmations.TasksByNode()[NodeA]);
        _time.Advance(TimeSpan.FromSeconds(2));
        _reports.Add(report, isDirect: true);
        Assert.Equal(new PeerVotes(1, 1, 0, Overdue: true), confirmations.Update(input, suspects)[0].Peers);

        confirmations.Update(input, []);
        Assert.Empty(confirmations.TasksByNode());
        Assert.Empty(_reports.ResultsFor("b0"));
    }

    [Theory]
    // Of three backends; then the failures in a row, and the peers that are asked and that confirm.
    [InlineData(1, 3, 2, 0, HealthDecision.Withdraw)]
    [InlineData(2, 3, 2, 0, HealthDecision.Wait)]
    [InlineData(2, 3, 2, 2, HealthDecision.Withdraw)]
    [InlineData(2, 3, 0, 0, HealthDecision.Wait)]
    [InlineData(2, 4, 0, 0, HealthDecision.Withdraw)]
    public void Most_of_a_service_leaves_only_if_confirmed(int failing, int inARow, int asked, int confirming, HealthDecision expected)
    {
        var input = Input(Cluster(3));
        var suspects = Enumerable.Range(0, failing).Select(i => SuspectOf(input, $"b{i}", CheckOutcome.Refused) with
        {
            Own = Result(CheckOutcome.Refused) with { InARow = inARow },
            Peers = new(asked, 0, confirming, Overdue: false),
        });

        Assert.Equal(Enumerable.Repeat(expected, failing), WithdrawalPolicy.Decide(input, [.. suspects]).Select(one => one.Decision));
    }

    [Fact]
    public void The_worst_confirmed_outliers_are_ejected_up_to_the_limit()
    {
        var input = Input(Cluster(20));
        Suspect Troubled(string id, int flows, CheckOutcome outcome = CheckOutcome.NoAnswer) =>
            SuspectOf(input, id, outcome) with { Outlier = new(id, 20, flows) };
        List<Suspect> suspects = [Troubled("b0", 11), Troubled("b1", 13), Troubled("b2", 12), Troubled("b3", 20, CheckOutcome.Pass)];

        Assert.Equal(["b1", "b2"], EjectionPolicy.Select(input.Snapshot, input.Snapshot.Services[Web], suspects, []));
        Assert.Equal(["b2"], EjectionPolicy.Select(input.Snapshot, input.Snapshot.Services[Web], suspects, ["b1"]));
    }

    [Fact]
    public void Reasons_name_the_evidence()
    {
        var suspect = SuspectOf(Input(Cluster(1)), "b0", CheckOutcome.NoAnswer) with { Peers = new(3, 1, 2, Overdue: false) };
        var silent = suspect with { Own = null, Silence = new(TimeSpan.FromSeconds(4.2), 0, IsBrief: false, HasTimedOut: false) };
        string Change(Suspect one, HealthPhase to) => HealthReasons.OfChange(new(one, HealthDecision.Withdraw, false, null, new(to, 0, 0)));
        string? Held(Suspect one, HealthDecision decision, string? subset = null) =>
            HealthReasons.OfHeld([new(one, decision, false, subset, one.Status)]).GetValueOrDefault("b0");

        Assert.Equal("NoAnswer, confirmed by 2 of 3 other nodes", Change(suspect, HealthPhase.Unhealthy));
        Assert.Equal("no heartbeat from the backend's node for 4.2 s, and 2 of 3 other nodes cannot reach the backend",
            Change(silent, HealthPhase.Unreachable));
        Assert.Equal("one-sided failure: the backend's node cannot reach the backend (NoAnswer), but 1 of 3 other nodes reach the backend",
            Held(suspect, HealthDecision.OneSided));
        Assert.Equal("too many backends of zone=a would be removed at once; waiting for another node to confirm the failure",
            Held(suspect, HealthDecision.Wait, "zone=a"));
        Assert.Equal("the backend's node sends no heartbeat, but 1 of 3 other nodes reach the backend", Held(silent, HealthDecision.Keep));
        Assert.Null(Held(suspect, HealthDecision.Wait));
        Assert.Null(Held(suspect with { IsOwnTrusted = false }, HealthDecision.Withdraw));
    }

    [Theory]
    // Node b's applied revision, the revision and number of the connections that it counted, and the drain's age. Its timeout is 30 s.
    [InlineData(7, 7, 0, 1, true)]
    [InlineData(7, 7, 2, 29, false)]
    [InlineData(7, 7, 2, 30, true)]
    [InlineData(7, 6, 0, 34, false)]
    [InlineData(7, 6, 0, 35, true)]
    [InlineData(6, 7, 0, 99, false)]
    public void A_drain_ends_with_the_last_connection_or_at_its_timeout(int applied, int counted, int flows, int seconds, bool isDone)
    {
        _reports.Add(new() { NodeId = NodeA, FlowsRevision = 7 }, isDirect: true);
        _reports.Add(new() { NodeId = NodeB, FlowsRevision = counted, Flows = new Dictionary<string, long> { ["b0"] = flows } }, true);
        var input = Input(Cluster(1, EndpointState.Draining));
        var endpoint = input.Snapshot.Endpoints["b0"] with { StateSinceUnixMs = input.NowUnixMs - (seconds * 1000) };

        Assert.Equal(isDone, DrainProgress.Of(input, endpoint, 7, new() { ["a"] = 7, ["b"] = applied }).Done);
    }

    [Theory]
    [InlineData(false, 30, 4, false)]
    [InlineData(false, 30, 5, true)]
    [InlineData(false, 2, 2, true)]
    [InlineData(true, 30, 1, true)]
    public void A_drain_gives_the_catalogs_readers_time_within_its_timeout(bool isUnlisted, int timeout, int seconds, bool isDone)
    {
        Array.ForEach([NodeA, NodeB], node => _reports.Add(new() { NodeId = node, FlowsRevision = 7 }, isDirect: true));
        var input = Input(Snapshot.From(Cluster(1, EndpointState.Draining).ToContract() with
        {
            Services = [Service() with { Unlisted = isUnlisted, DrainSeconds = timeout }],
            CatalogTokens = [new() { Id = "t", Name = "proxy", SecretHash = "" }],
        }));
        var endpoint = input.Snapshot.Endpoints["b0"] with { StateSinceUnixMs = input.NowUnixMs - (seconds * 1000) };

        Assert.Equal(isDone, DrainProgress.Of(input, endpoint, 7, new() { ["a"] = 7, ["b"] = 7 }).Done);
    }

    [Theory]
    // Beside the live node a, each letter is a silent node: ready, down or unadmitted.
    [InlineData("r", 1)]
    [InlineData("rr", 0)]
    [InlineData("rdd", 1)]
    [InlineData("d", 0)]
    [InlineData("u", 0)]
    public void Silent_hosts_are_probed_unless_most_nodes_are_silent(string silent, int probed)
    {
        var others = silent.Select((letter, i) => Node($"n{i}", $"n{i}", $"192.0.2.{10 + i}") with
        {
            State = letter == 'd' ? NodeState.Down : NodeState.Ready,
            Unadmitted = letter == 'u',
        });
        var snapshot = Snapshot.From(With([]).ToContract() with { Nodes = [Node(NodeA, "a", "192.0.2.1"), .. others] });

        Assert.Empty(NodeDownPolicy.HostsToProbe(Input(snapshot, silence: 2)));
        Assert.Equal(probed, NodeDownPolicy.HostsToProbe(Input(snapshot, silence: 3)).Count);
    }

    [Fact]
    public void The_number_of_probed_hosts_does_not_grow_with_the_cluster()
    {
        var nodes = Enumerable.Range(0, 1000).Select(i => Node($"{i}", $"n{i}", $"10.77.{i / 250}.{1 + (i % 250)}")).ToList();
        var seconds = nodes.Index().ToDictionary(one => one.Item.Id, one => TimeSpan.FromSeconds(Math.Max(0, one.Index - 600)));
        var input = Input(Snapshot.From(With([]).ToContract() with { Nodes = nodes }));

        var probed = NodeDownPolicy.HostsToProbe(input with { SinceHeartbeat = id => seconds[id], Silence = id => seconds[id] });

        Assert.Equal(nodes[603..731], probed);
    }

    private static Snapshot Cluster(int backends, EndpointState state = EndpointState.Healthy) => With(
        [Own(NodeA, 2), Own(NodeB, 3), .. Enumerable.Range(0, backends).Select(i => Endpoint($"b{i}", NodeB, 20 + i, state))],
        services: [Service() with { Health = Tcp }]);

    private static CheckStanding Result(CheckOutcome outcome) =>
        new() { EndpointId = "b0", Outcome = outcome, Passing = outcome == CheckOutcome.Pass, Reason = $"{outcome}" };

    private static Suspect SuspectOf(HealthInput input, string id, CheckOutcome outcome) =>
        new(input.Snapshot.FindBackend(id)!, Tcp, HealthPhase.Healthy) { Own = Result(outcome), IsOwnTrusted = true };

    /// <param name="silence">Seconds since the last heartbeat of every node but a.</param>
    private HealthInput Input(Snapshot snapshot, int silence = 0)
    {
        TimeSpan Since(string node) => TimeSpan.FromSeconds(node == NodeA ? 0 : silence);
        return new(snapshot, _reports, _time.GetUtcNow(), node => Since(node), Since, _ => false);
    }
}
