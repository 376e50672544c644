using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Backends;
using static OverlayNet.Contracts.HealthState;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Summary;

public sealed class SummaryRuleTests
{
    [Fact]
    public void A_service_is_shown_as_serving_exactly_if_its_VIP_leads_to_a_passing_backend() =>
        Assert.All(BackendScenario.Sample(1), scenario =>
        {
            var snapshot = scenario.Build();
            var found = ServiceHealth.Of(snapshot, snapshot.Services[Web],
                scenario.Peer == EndpointState.Unreachable ? Live("cut", "cut") : Live("up", "up"), nowUnixMs: 0);

            Assert.Equal(scenario.ViaVip.Exists(one => scenario.StateOf(one) is EndpointState.Healthy or EndpointState.Recovering),
                found is { State: Ok or Degraded, IsIdle: false });
        });

    [Theory]
    [InlineData(FloatingVipMode.Fenced, "holds", "up", Ok)]
    [InlineData(FloatingVipMode.Fenced, "old", "up", Ok)]
    [InlineData(FloatingVipMode.Fenced, "holds", "dead", Degraded)]
    [InlineData(FloatingVipMode.Fenced, "dead", "up", Down)]
    [InlineData(FloatingVipMode.Fenced, "up", "up", Down)]
    [InlineData(FloatingVipMode.Vrrp, "holds", "holds", Degraded)]
    [InlineData(FloatingVipMode.Vrrp, "old", "hears", Ok)]
    [InlineData(FloatingVipMode.Vrrp, "old", "up", Unknown)]
    [InlineData(FloatingVipMode.Vrrp, "dead", "dead", Unknown)]
    [InlineData(FloatingVipMode.Vrrp, "dead", "up", Down)]
    public void A_floating_VIP_needs_a_live_holder(FloatingVipMode mode, string lessee, string other, HealthState expected)
    {
        var vip = new FloatingVip { Id = "v", Name = "v", Addresses = [], Interface = "eth0", Vrid = 1, Mode = mode, Priority = 100 };
        var snapshot = Snapshot.From(With([]).ToContract() with { Vips = [vip], VipHolders = [new() { Set = "v", NodeId = NodeA }] });

        Assert.Equal(expected, VipHealth.Of(snapshot, vip, Live(lessee, other), nowUnixMs: 60_000).State);
        Assert.NotEqual(Down, VipHealth.Of(snapshot, vip, Live(lessee, other), nowUnixMs: 1000).State);
    }

    [Theory]
    [InlineData("removed", 80, Degraded)]
    [InlineData(Web, 82, Degraded)]
    [InlineData(Web, 80, Ok)]
    public void A_floating_VIP_needs_the_service_and_the_port_that_it_forwards_to(string service, int target, HealthState expected)
    {
        var vip = new FloatingVip { Id = "v", Name = "v", Addresses = [], Interface = "eth0", Vrid = 1, Priority = 100 };
        vip = vip with { Ports = [new() { Port = 81, Target = target, ServiceId = service }] };
        var snapshot = Snapshot.From(With([]).ToContract() with { Vips = [vip], VipHolders = [new() { Set = "v", NodeId = NodeA }] });

        Assert.Equal(expected, VipHealth.Of(snapshot, vip, Live("holds", "up"), nowUnixMs: 60_000).State);
    }

    /// <remarks>The alerts fire on these states.</remarks>
    [Theory]
    [InlineData("holds", Degraded, "cannot carry the egress")]
    [InlineData("dead", Down, "the traffic of its egress rules is dropped")]
    public void An_egress_rule_needs_a_holder_that_can_carry_it(string lessee, HealthState expected, string reason)
    {
        var vip = new FloatingVip { Id = "v", Name = "v", Addresses = [], Interface = "eth0", Vrid = 1, Priority = 100 };
        vip = vip with { Egress = [new(Net, "any", "internet")] };
        var snapshot = Snapshot.From(With([]).ToContract() with { Vips = [vip], VipHolders = [new() { Set = "v", NodeId = NodeA }] });

        var found = VipHealth.Of(snapshot, vip, Live(lessee, "up"), nowUnixMs: 60_000);

        Assert.Equal(expected, found.State);
        Assert.Contains(reason, found.Reason, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("up", "old", Ok)]
    [InlineData("up", "cut", Degraded)]
    [InlineData("cut", "cut", Down)]
    [InlineData("cut", "dead", Down)]
    public void A_peer_is_down_if_no_node_reaches_it(string a, string b, HealthState expected)
    {
        var snapshot = BackendScenario.Sample(1).First().Build();

        Assert.Equal(expected, PeerHealth.Of(snapshot, snapshot.Peers["p"], Live(a, b)).State);
    }

    [Theory]
    [InlineData("old", NodeState.Ready, NodeAvailability.Active, Ok, Ok)]
    [InlineData("failing", NodeState.Ready, NodeAvailability.Active, Degraded, Ok)]
    [InlineData("dead", NodeState.Unmanaged, NodeAvailability.Active, Unknown, Down)]
    [InlineData("dead", NodeState.Down, NodeAvailability.Active, Down, Down)]
    [InlineData("dead", NodeState.Down, NodeAvailability.Drain, Ok, Down)]
    public void Nodes_and_managers(string observed, NodeState state, NodeAvailability availability, HealthState node, HealthState manager)
    {
        var (subject, live) = (With([]).Nodes[NodeA] with { State = state, Availability = availability }, Live(observed, "up"));

        Assert.Equal((node, manager), (NodeHealth.Of(With([]), subject, live).State, NodeHealth.OfManager(subject, live).State));
    }

    [Theory]
    [InlineData(Down, true, 0, "error")]
    [InlineData(Down, false, 0, "warning")]
    [InlineData(Degraded, true, 1, null)]
    [InlineData(Degraded, true, 6, "warning")]
    public void Doctor_reports_outages_at_once_and_other_faults_if_they_last(HealthState state, bool hasManager, int age, string? severity)
    {
        var record = new HealthRecord { Id = $"service/{Web}", State = state, Reason = "why", Check = "service.down" };
        var summary = SummaryView.Of(Snapshot.From(With([]).ToContract() with { Health = [record], History = "h" }), hasManager, true);

        Assert.Equal(severity, SummaryFindings.Of(summary, DateTimeOffset.FromUnixTimeSeconds(age)).SingleOrDefault()?.Severity);
    }

    private static LiveNodes Live(string a, string b) => new(new[] { (Id: NodeA, Word: a), (Id: NodeB, Word: b) }
        .Where(node => node.Word != "dead").ToDictionary(node => node.Id, node => node.Word switch
        {
            "old" => null,
            "holds" => new() { HeldVips = ["v"] },
            "hears" => new() { HeardVips = ["v"] },
            "cut" => new() { UnreachablePeerNodes = ["west:w1"] },
            "failing" => new() { FailedParts = ["overlay"] },
            _ => new NodeObservations(),
        }));
}
