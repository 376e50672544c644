using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Diagnosis;

/// <summary>Which single nodes a floating VIP of the members a and b depends on.</summary>
public sealed class VipRiskTests
{
    private static readonly FloatingVip Vip = new()
    {
        Id = "vip",
        Name = "front",
        Addresses = ["192.0.2.100/24"],
        Vrid = 51,
        Interface = "eth0",
        Priority = 0,
        Priorities = new Dictionary<string, int> { ["a"] = 150, ["b"] = 100 },
    };

    /// <param name="nodes">A name, then M: manager, W: witness, !: unreachable, d: drained, i: ineligible, c: closed store,
    /// x: external store.</param>
    /// <param name="expected">The nodes of each risk.</param>
    [Theory]
    [InlineData("aM b", StoreLoss.Release, "a", "it is the only manager")]
    [InlineData("aM bM", StoreLoss.Release, "a b", "two managers")]
    [InlineData("aM b wW", StoreLoss.Release, "a w", "two managers")]
    [InlineData("aM bM wW", StoreLoss.Release, "", "")]
    [InlineData("aM bM wW!", StoreLoss.Release, "a b", "with w unreachable")]
    [InlineData("aM bMc wW", StoreLoss.Release, "a w", "with b unreachable or not voting")]
    [InlineData("aM bM! wW", StoreLoss.Release, "a; a w", "b is unreachable")]
    [InlineData("aM bM cM wW", StoreLoss.Release, "", "")]
    [InlineData("aM bM cM! wW", StoreLoss.Release, "a b w", "with c unreachable")]
    [InlineData("aM bM cM! eM fM", StoreLoss.Release, "", "")]
    [InlineData("aMx bMx", StoreLoss.Release, "", "")]
    [InlineData("aMx b", StoreLoss.Release, "a", "add a second manager")]
    [InlineData("aM bM", StoreLoss.HoldAll, "a b", "needs every node")]
    [InlineData("a b cM", StoreLoss.HoldAll, "c", "after 10 minutes")]
    [InlineData("aM b cM", StoreLoss.HoldAll, "a; c", "needs every node")]
    [InlineData("aM bM", StoreLoss.Vrrp, "", "")]
    [InlineData("aM bMd wW", StoreLoss.Release, "a", "node activate b")]
    [InlineData("aMi bM wW", StoreLoss.Release, "b", "a is not eligible")]
    [InlineData("aM cM wW", StoreLoss.Release, "a", "give a second node a priority")]
    public void A_fenced_vip_depends_on_its_members_and_the_majority(string nodes, StoreLoss policy, string expected, string text)
    {
        var risks = Risks(nodes, Vip with { StoreLoss = policy });

        Assert.Equal(expected, NodesOf(risks));
        Assert.Contains(text, string.Join(' ', risks.Select(risk => $"{risk.Message} {risk.Remedy}")), StringComparison.Ordinal);
        Assert.All(risks, risk => Assert.All(risk.Nodes, node => Assert.Contains(node, risk.Message.Split(' ', ','))));
    }

    [Fact]
    public void A_vip_that_selects_its_members_by_label_needs_a_second_node_with_the_label()
    {
        var labelled = Vip with { Priority = 100, NodeLabels = new Dictionary<string, string> { ["edge"] = "true" } };

        Assert.Contains("the labels edge=true", Assert.Single(Risks("aM cM wW", labelled)).Remedy, StringComparison.Ordinal);
    }

    [Fact]
    public void A_plain_vip_needs_no_manager_and_counts_its_partners()
    {
        var plain = Vip with { Mode = FloatingVipMode.Vrrp };

        Assert.Empty(Risks("aM b", plain));
        Assert.Equal("a", NodesOf(Risks("aM b!", plain)));
        Assert.Empty(Risks("aM b!", plain with { Partners = [IPAddress.Parse("192.0.2.9")] }));
    }

    [Fact]
    public void The_node_with_all_backends_or_the_only_network_of_the_service_is_named()
    {
        var vip = Vip with { ServiceId = TestRegistry.Web, Ports = [new FloatingVipPort { Port = 80, Target = 80 }] };
        var (onA, onB) = (TestRegistry.Endpoint("web1", "a", 3), TestRegistry.Endpoint("web2", "b", 4));

        Assert.Empty(Risks("aM bM wW", vip, onA, onB));
        Assert.Equal("a", NodesOf(Risks("aM bM wW", vip, onA)));
        Assert.Equal("b", NodesOf(Risks("aM bM wW", vip, onA with { State = EndpointState.Unhealthy }, onB)));
        // o: a release that builds a network only where it has containers.
        Assert.Contains("b does not have network app", Assert.Single(Risks("aM bMo wW", vip)).Message, StringComparison.Ordinal);
    }

    private static string NodesOf(List<VipRisk> risks) => string.Join("; ", risks.Select(risk => string.Join(' ', risk.Nodes)));

    private static List<VipRisk> Risks(string nodes, FloatingVip vip, params Endpoint[] endpoints) => VipRisks.Of(
        Snapshot.From(TestRegistry.With(endpoints).ToContract() with { Nodes = [.. nodes.Split(' ').Select(Parse)], Vips = [vip] }), vip);

    private static Node Parse(string text, int index)
    {
        var (name, flags) = (text[..1], text[1..]);
        return TestRegistry.Node(name, name, $"192.0.2.{index + 1}") with
        {
            Role = flags.Contains('M') || flags.Contains('W') ? NodeRole.Manager : NodeRole.Worker,
            Witness = flags.Contains('W'),
            State = flags.Contains('!') ? NodeState.Unmanaged : NodeState.Ready,
            Availability = flags.Contains('d') ? NodeAvailability.Drain : NodeAvailability.Active,
            Store = flags.Contains('c') ? ManagerStores.Closed : flags.Contains('x') ? ManagerStores.External : null,
            VipReports = flags.Contains('i') ? [new VipMemberReport { VipId = Vip.Id, Ineligible = true }] : null,
            Features = flags.Contains('o') ? [] : [IngressNodes.Feature],
        };
    }
}
