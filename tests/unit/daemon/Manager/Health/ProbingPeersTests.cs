using OverlayNet.Daemon.Health;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Health;

public sealed class ProbingPeersTests
{
    [Fact]
    public async Task Probes_are_spread_over_the_other_nodes_and_few_move_when_one_drops_out()
    {
        await using var fixture = await StartAsync(40);
        var ids = fixture.Registry.Current.Nodes.Keys.Order(StringComparer.Ordinal).ToList();

        var chosen = Choose(fixture, ids);

        Assert.All(chosen, peers => Assert.Equal(2, peers.Distinct().Count()));
        Assert.Equal(ids[1..], chosen.SelectMany(peers => peers).Distinct().Order(StringComparer.Ordinal));
        Assert.InRange(chosen.SelectMany(peers => peers).CountBy(id => id).Max(count => count.Value), 50, 150);
        Assert.Equal(chosen, Choose(fixture, [.. ids.AsEnumerable().Reverse()]));
        Assert.InRange(chosen.Zip(Choose(fixture, ids[..^1])).Count(pair => !pair.First.SequenceEqual(pair.Second)), 1, 250);
    }

    [Fact]
    public async Task The_work_for_a_backend_does_not_grow_with_the_cluster()
    {
        await AllocatedAsync(3);

        Assert.InRange(await AllocatedAsync(200) / await AllocatedAsync(20), 0.5, 1.5);

        static async Task<double> AllocatedAsync(int nodes)
        {
            await using var fixture = await StartAsync(nodes);
            var before = GC.GetAllocatedBytesForCurrentThread();
            Choose(fixture, [.. fixture.Registry.Current.Nodes.Keys]);
            return GC.GetAllocatedBytesForCurrentThread() - before;
        }
    }

    /// <summary>Two peers for each of 1,000 backends of the first node.</summary>
    private static List<List<string>> Choose(RegistryFixture fixture, List<string> candidates)
    {
        var (peers, endpoint) = (new ProbingPeers(fixture.Registry.Current, candidates), fixture.Registry.Current.Endpoints["id-c1-net"]);
        return [.. Enumerable.Range(0, 1000).Select(i => peers.For($"backend{i}", endpoint, long.MaxValue, 2))];
    }

    private static async Task<RegistryFixture> StartAsync(int nodes)
    {
        var fixture = await RegistryFixture.StartAsync(nodes);
        await fixture.NetworkAsync(subnet: "10.1.0.0/16");
        for (var node = 1; node <= nodes; node++)
            await fixture.EndpointAsync($"c{node}", node: node);
        return fixture;
    }
}
