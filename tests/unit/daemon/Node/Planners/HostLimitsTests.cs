using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Planners;

public sealed class HostLimitsTests
{
    [Theory]
    [InlineData(1400, NetworkMtu.Feature, false, 1350)]
    [InlineData(9000, NetworkMtu.Feature, false, 1450)]
    [InlineData(68, NetworkMtu.Feature, false, 576)]
    [InlineData(1400, NetworkMtu.Feature, true, 1450)]
    [InlineData(1400, "vxlan", false, 1450)]
    public void Another_node_lowers_the_MTU_unless_it_is_a_witness_or_an_earlier_release(int mtu, string feature, bool witness, int result)
    {
        var snapshot = With([]);
        snapshot = Change(snapshot, new() { Node = snapshot.Nodes[NodeA] with { Features = [NetworkMtu.Feature] } });
        snapshot = Change(snapshot,
            new() { Node = snapshot.Nodes[NodeB] with { UnderlayMtu = mtu, Features = [feature], Witness = witness } });

        Assert.Equal(result, NetworkMtu.Of(snapshot, snapshot.Networks.Values.Single() with { Subnet6 = null }, IPAddress.Loopback, 1500));
    }

    [Fact]
    public void A_node_without_IPv6_keeps_the_MTU_that_the_others_need_for_it()
    {
        var network = With([]).Networks.Values.Single() with { Subnet6 = IPNetwork.Parse("fd00::/64") };

        Assert.Equal(1280, NetworkMtu.Of(With([]), network.WithoutIPv6(), IPAddress.Loopback, 1280));
    }

    [Fact]
    public void An_IPv4_view_that_follows_changes_equals_a_fresh_one()
    {
        var (random, view, snapshot) = (new Random(46), new IPv4View(NodeA), With([]));
        var network = snapshot.Networks.Values.Single() with { Subnet6 = IPNetwork.Parse("fd00::/64") };
        snapshot = Change(snapshot, new() { Network = network });
        for (var step = 0; step < 500; step++)
        {
            var number = (byte)random.Next(10, 16);
            snapshot = Change(snapshot, random.Next(6) switch
            {
                0 => new() { Service = snapshot.Services.Values.First() with { Vip6 = IPAddress.Parse("fd00::2"), DrainSeconds = step } },
                1 or 2 => new() { DeletedKind = "endpoint", DeletedId = $"e{number}" },
                _ => new() { Endpoint = Endpoint($"e{number}", NodeB, number) with { Address6 = IPAddress.Parse($"fd00::{number}") } },
            });
            if (random.Next(3) == 0)
                continue;

            Assert.Equal(Text(new IPv4View(NodeA).Of(snapshot)), Text(view.Of(snapshot)));
            Assert.DoesNotContain("fd00:", Text(view.Of(snapshot)));
            Assert.Equal(snapshot.Endpoints.Count, view.Of(snapshot).Endpoints.Count);
        }
    }

    private static Snapshot Change(Snapshot snapshot, RegistryChange change) =>
        snapshot.Apply(new WatchMessage { Revision = snapshot.Revision + 1, Changes = [change] });

    private static string Text(Snapshot snapshot) =>
        JsonSerializer.Serialize(snapshot.ToContract(), OverlayNetJson.Default.RegistrySnapshot);
}
