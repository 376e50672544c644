using OverlayNet.Tools.Capture.Cluster;
using static OverlayNet.UnitTests.Tools.Capture.Traffic;

namespace OverlayNet.UnitTests.Tools.Capture;

/// <summary>VXLAN is judged by the registry of the packet's own time.</summary>
public sealed class RegistryFindingTests
{
    private const string WrongVtep = "error vxlan.wrong-vtep 02:00:00:00:00:0b in app";
    private static readonly byte[] ToWeb1 = Frames.Tcp("10.10.0.5", "10.10.0.6", 40000, 80, Ack);
    private static readonly byte[] ToNode1 = Frames.Vxlan("192.0.2.2", "192.0.2.1", 4096, ToWeb1),
        ToNode2 = Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096, ToWeb1), OfNewNetwork = Frames.Vxlan("192.0.2.1", "192.0.2.2", 5000, ToWeb1);

    [Theory]
    [InlineData(1000, false, false)]
    [InlineData(1000, true, true)]
    [InlineData(9000, true, false)]
    [InlineData(11000, false, false)]
    [InlineData(19000, true, false)]
    [InlineData(19000, false, true)]
    public void A_container_that_moves_at_second_ten_is_expected_on_either_node_only_around_then(int ms, bool isToNewNode, bool isWrong)
    {
        var cluster = History();
        cluster.Add(Registry with { Endpoints = [Registry.Endpoints[0] with { Id = "e2", NodeId = "n1" }] }, StartNs + 10_000 * Ms, true);
        new Traffic(cluster: cluster).See(ms, isToNewNode ? ToNode1 : ToNode2).Expect(isWrong ? [WrongVtep] : []);
    }

    [Fact]
    public void A_network_that_this_node_learns_of_after_its_first_packet_is_no_fault()
    {
        var cluster = History();
        var traffic = new Traffic(cluster: cluster).See(1000, OfNewNetwork);
        cluster.Add(Registry with { Networks = [.. Registry.Networks, Registry.Networks[0] with { Id = "w2", Vni = 5000 }] },
            StartNs + 2000 * Ms, isCurrent: true);
        traffic.See(20_000, OfNewNetwork).Expect();
    }

    [Fact]
    public void Without_the_registry_of_that_time_only_an_older_endpoint_proves_a_fault()
    {
        foreach (var cluster in new ClusterHistory[] { new(Registry, StartNs + 60_000 * Ms, true),
            new(Registry, StartNs, isCurrent: false) })
            new Traffic(cluster: cluster).See(0, OfNewNetwork).See(1, ToNode1).Expect(WrongVtep, "info capture.incomplete registry");
        var newer = Registry with { Endpoints = [Registry.Endpoints[0] with { CreatedAtUnixMs = StartNs / Ms + 30_000 }] };
        new Traffic(cluster: new(newer, StartNs + 60_000 * Ms, true)).See(0, ToNode1).Expect("info capture.incomplete registry");
    }

    [Fact]
    public void A_fault_that_two_points_see_counts_once()
    {
        var traffic = new Traffic(cluster: History());
        for (var i = 0; i < 3; i++)
            traffic.See(i, ToNode1, "node1:underlay").See(i, ToNode1, "node2:underlay");
        Assert.EndsWith("(3 times)", Assert.Single(traffic.Findings).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Another_overlay_on_another_port_is_not_judged() =>
        new Traffic(cluster: History()).See(0, Frames.Udp("192.0.2.8", "192.0.2.9", 1, 8472, OfNewNetwork[42..])).Expect();
}
