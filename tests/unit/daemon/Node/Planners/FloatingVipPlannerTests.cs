using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Planners;

/// <summary>From a snapshot to one node's floating VIPs.</summary>
public sealed class FloatingVipPlannerTests
{
    private static readonly FloatingVip Vip = new()
    {
        Id = "0123456789ab",
        Name = "front",
        Addresses = ["192.0.2.100/24", "2001:db8::100/64"],
        Vrid = 51,
        Interface = "eth0",
        Priorities = new Dictionary<string, int> { [TestRegistry.NodeA] = 150 },
    };

    private static Snapshot With(params FloatingVip[] vips) => With([], vips);

    private static Snapshot With(IReadOnlyList<Endpoint> endpoints, params FloatingVip[] vips) =>
        Snapshot.From(TestRegistry.With(endpoints).ToContract() with { Vips = vips });

    [Fact]
    public void Both_families_are_one_virtual_router_each_behind_one_gate()
    {
        var plan = Assert.Single(FloatingVipPlanner.Plan(With(Vip), TestRegistry.NodeA));
        Assert.Equal(150, plan.Priority);
        Assert.Equal(2, plan.Members.Count);
        // RFC 9568: an IPv6 virtual router's first address is link-local.
        Assert.Equal("fe80::200:5eff:fe00:233", plan.Members[1].Config.Addresses[0].Address.ToString());
        Assert.Contains(IPAddress.Parse("2001:db8::100"), plan.Gate.Addresses);
        Assert.Contains(IPAddress.Parse("fe80::200:5eff:fe00:233"), plan.Gate.Addresses);
        Assert.Equal("aaaaaa-0123456789ab", plan.Gate.Name);
    }

    [Fact]
    public void Without_a_link_local_address_the_router_has_only_the_given_ones() => Assert.Equal(["2001:db8::100/64"],
        FloatingVipPlanner.Plan(With(Vip with { NoLinkLocal = true }), TestRegistry.NodeA)[0].Members[1].Config.Addresses
            .Select(address => address.ToString()));

    [Fact]
    public void A_router_that_is_not_running_keeps_its_reported_source_address()
    {
        var plans = FloatingVipPlanner.Plan(With(Vip), TestRegistry.NodeA);
        VrrpSource[] reported = [Source("eth0", "10.0.0.1"), Source("eth0", "fe80::1"), Source("eth9", "10.9.0.1")];

        Assert.Equal([Source("eth0", "10.0.0.2"), reported[1]], FloatingVipPlanner.Sources(plans, [Source("eth0", "10.0.0.2")], reported));
        Assert.Empty(FloatingVipPlanner.Sources([], [], reported));

        static VrrpSource Source(string link, string address) => new(link, IPAddress.Parse(address));
    }

    [Fact]
    public void Who_takes_part_is_said_by_priorities_and_labels()
    {
        Assert.Equal(100, Assert.Single(FloatingVipPlanner.Plan(With(Vip), TestRegistry.NodeB)).Priority);
        Assert.Empty(FloatingVipPlanner.Plan(With(Vip with { Priority = 0 }), TestRegistry.NodeB));
        Assert.Empty(FloatingVipPlanner.Plan(With(Vip with { NodeLabels = new Dictionary<string, string> { ["edge"] = "yes" } }),
            TestRegistry.NodeB));
    }

    [Fact]
    public void A_group_is_one_set_and_long_names_make_short_gates()
    {
        var group = new string('g', 60);
        var other = Vip with { Id = "ba9876543210", Name = "back", Addresses = ["192.0.2.101/24"], Vrid = 52, SyncGroup = group };
        var plan = Assert.Single(FloatingVipPlanner.Plan(With(Vip with { SyncGroup = group }, other), TestRegistry.NodeA));
        Assert.Equal((2, 3), (plan.Vips.Count, plan.Members.Count));
        Assert.InRange(plan.Gate.Name.Length, 1, 40);
    }

    [Fact]
    public void A_front_needs_the_services_network_and_is_answered_on_every_candidate()
    {
        var front = Vip with { ServiceId = TestRegistry.Web, Ports = [new FloatingVipPort { Port = 8000, Target = 80 }] };
        Assert.Contains("attach a container", Assert.Single(FloatingVipPlanner.Plan(With(front), TestRegistry.NodeA)).Unfit);
        var snapshot = With([TestRegistry.Own(TestRegistry.NodeA, 2), TestRegistry.Own(TestRegistry.NodeB, 3)], front);
        Assert.Null(Assert.Single(FloatingVipPlanner.Plan(snapshot, TestRegistry.NodeA)).Unfit);
        foreach (var node in new[] { TestRegistry.NodeA, TestRegistry.NodeB })
        {
            var fronts = VipPlanner.Plan(TestRegistry.InputOf(snapshot, node, DateTimeOffset.UnixEpoch)).Networks[0].Services[0].Fronts;
            Assert.Equal(["192.0.2.100", "2001:db8::100"], fronts.Select(f => f.Address.ToString()));
            Assert.All(fronts, f => Assert.Equal((8000, 8080, 1), (f.Port, f.Target, f.Count)));
        }
    }

    [Fact]
    public void Excluded_addresses_of_either_family_are_owned_and_gated_and_in_no_advertisement()
    {
        var plan = FloatingVipPlanner.Plan(
            With(Vip with { Addresses = ["192.0.2.100/24"], Excluded = ["198.51.100.7/32", "2001:db8::7/128"] }), TestRegistry.NodeA)[0];
        var config = Assert.Single(plan.Members).Config;
        Assert.Equal(["192.0.2.100/24"], config.Addresses.Select(address => address.ToString()));
        Assert.Equal(["192.0.2.100/24", "198.51.100.7/32", "2001:db8::7/128"], config.Owned.Select(address => address.ToString()));
        Assert.Equal(["192.0.2.100", "198.51.100.7", "2001:db8::7"], plan.Gate.Addresses.Select(address => address.ToString()));
        Assert.Equal("192.0.2.100", Assert.Single(plan.Gate.Advertisements).Address.ToString());
    }

    [Fact]
    public void What_does_not_matter_to_an_instance_keeps_its_fingerprint()
    {
        var before = FloatingVipPlanner.Plan(With(Vip), TestRegistry.NodeA)[0];
        var more = Snapshot.From(
            With(Vip).ToContract() with { Nodes = [.. With(Vip).ToContract().Nodes, TestRegistry.Node("cccccccccccc", "c", "192.0.2.3")] });
        Assert.Equal(before.Fingerprint, FloatingVipPlanner.Plan(more, TestRegistry.NodeA)[0].Fingerprint);
        // A node that joins does not move the VIP, whoever has to promise then.
        var holdAll = Vip with { StoreLoss = StoreLoss.HoldAll };
        var (two, three) = (FloatingVipPlanner.Plan(With(holdAll), TestRegistry.NodeA)[0],
            FloatingVipPlanner.Plan(Snapshot.From(more.ToContract() with { Vips = [holdAll] }), TestRegistry.NodeA)[0]);
        Assert.Equal((two.Fingerprint, two.Peers.Count + 1), (three.Fingerprint, three.Peers.Count));
        Assert.NotEqual(two.Settings, three.Settings);
        Assert.NotEqual(before.Fingerprint, FloatingVipPlanner.Plan(With(Vip with { Vrid = 99 }), TestRegistry.NodeA)[0].Fingerprint);
        // One family less is a virtual router less.
        Assert.NotEqual(before.Fingerprint,
            FloatingVipPlanner.Plan(With(Vip with { Addresses = ["192.0.2.101/24"] }), TestRegistry.NodeA)[0].Fingerprint);
        // Settings and addresses change where the VIP is.
        var changed = FloatingVipPlanner.Plan(
            With(Vip with { AdvertMs = 500, Priorities = new Dictionary<string, int> { [TestRegistry.NodeA] = 50 } }),
            TestRegistry.NodeA)[0];
        Assert.Equal(before.Fingerprint, changed.Fingerprint);
        Assert.NotEqual(before.Settings, changed.Settings);
        changed = FloatingVipPlanner.Plan(With(Vip with { Addresses = ["192.0.2.101/24", "2001:db8::100/64", "2001:db8::101/64"] }),
            TestRegistry.NodeA)[0];
        Assert.Equal(before.Fingerprint, changed.Fingerprint);
        Assert.NotEqual(before.Settings, changed.Settings);
    }

    [Fact]
    public void Another_floating_VIP_or_a_nodes_report_does_not_replan_a_set()
    {
        var before = With(Vip);
        var plans = FloatingVipPlanner.Plan(before, TestRegistry.NodeA);
        var after = before.Edited(before.Revision + 1, next =>
        {
            next.Put(Kinds.Vip, Vip with { Id = "ba9876543210", Name = "back", Addresses = ["192.0.2.101/24"], Vrid = 52 });
            next.Put(Kinds.Node, before.Nodes[TestRegistry.NodeA] with { VipReports = [new() { VipId = Vip.Id, Master = true }] });
        });

        var replanned = FloatingVipPlanner.Plan(after, TestRegistry.NodeA, before, plans);

        Assert.Equal(["front", "back"], replanned.Select(plan => plan.First.Name));
        Assert.Same(plans[0], replanned[0]);
    }

    [Theory]
    [InlineData("priority")]
    [InlineData("group")]
    [InlineData("drain")]
    [InlineData("new node")]
    [InlineData("lease")]
    [InlineData("service")]
    public void A_reused_plan_follows_every_input(string change)
    {
        var vip = Vip with { SyncGroup = "all", ServiceId = "later", Ports = [new() { Port = 80, Target = 80 }] };
        var before = With(vip);
        var after = before.Edited(before.Revision + 1, change switch
        {
            "priority" => next => next.Put(Kinds.Vip, vip with { Priority = 200 }),
            "group" => next => next.Put(Kinds.Vip, vip with { Id = "ba9876543210", Name = "back", Vrid = 52 }),
            "drain" => next => next.Put(Kinds.Node, before.Nodes[TestRegistry.NodeA] with { Availability = NodeAvailability.Drain }),
            "new node" => next => next.Put(Kinds.Node, TestRegistry.Node("dddddddddddd", "d", "192.0.2.44")),
            "lease" => next => next.Put(Kinds.VipHolder, new VipHolder { Set = vip.LeaseSet, NodeId = TestRegistry.NodeA }),
            _ => next => next.Put(Kinds.Service, TestRegistry.Service() with { Id = "later", Name = "later" }),
        });

        foreach (var (earlier, snapshot) in new[] { (before, after), (after, before) })
        {
            var plans = FloatingVipPlanner.Plan(earlier, TestRegistry.NodeA);
            var reused = Outline(FloatingVipPlanner.Plan(snapshot, TestRegistry.NodeA, earlier, plans));
            Assert.NotEqual(Outline(plans), reused);
            Assert.Equal(Outline(FloatingVipPlanner.Plan(snapshot, TestRegistry.NodeA)), reused);
        }

        static object Outline(IReadOnlyList<FloatingVipPlan> plans) =>
            Assert.Single(plans.Select(plan => (plan.Settings, plan.Unfit, plan.HasLease, plan.IsOutranked, plan.Peers.Count)));
    }
}
