using OverlayNet.Daemon.Agent;

namespace OverlayNet.UnitTests.Daemon.Agent;

public sealed class PathMtuSearchTests
{
    [Theory]
    [InlineData(1440)]
    [InlineData(1390)]
    [InlineData(8940)]
    public void Every_path_MTU_is_found_to_within_WireGuards_padding(int max)
    {
        for (var path = PathMtuSearch.Min; path <= max; path += 7)
        {
            var search = new PathMtuSearch(max);

            Run(search, 13, size => size <= path);

            Assert.Equal(path == max ? max : path / 16 * 16, search.Mtu);
        }
    }

    [Fact]
    public void An_unlimited_path_takes_one_round_and_then_one_probe_in_four_rounds()
    {
        var search = new PathMtuSearch(1440);

        Run(search, 1, _ => true);

        Assert.Equal(1440, search.Mtu);
        Assert.Equal(25, Run(search, 100, _ => true));
    }

    [Fact]
    public void It_follows_a_path_that_shrinks_and_grows_again()
    {
        var search = new PathMtuSearch(1440);
        Run(search, 5, _ => true);

        Run(search, 16, size => size <= 1340);
        Assert.Equal(1328, search.Mtu);
        Run(search, 200, size => size <= 1340);
        Assert.Equal(1328, search.Mtu);

        Run(search, 66, _ => true);
        Assert.Equal(1440, search.Mtu);
    }

    [Fact]
    public void Neither_an_outage_nor_random_loss_lowers_it()
    {
        var (search, random) = (new PathMtuSearch(1440), new Random(43));
        Run(search, 1, _ => true);

        for (var round = 0; round < 10_000; round++)
        {
            var isReachable = round % 1000 > 100;
            Run(search, 1, _ => isReachable && random.Next(10) > 0, isReachable);
            Assert.Equal(1440, search.Mtu);
        }
    }

    [Fact]
    public void A_path_that_passes_only_small_echoes_gets_the_minimum()
    {
        var search = new PathMtuSearch(1440);

        Run(search, 3, _ => false);

        Assert.Equal(PathMtuSearch.Min, search.Mtu);
    }

    /// <returns>How many probes were sent.</returns>
    private static int Run(PathMtuSearch search, int rounds, Func<int, bool> returns, bool isReachable = true)
    {
        var sent = 0;
        for (var round = 0; round < rounds; round++)
        {
            var probes = search.Probes().ToList();
            sent += probes.Count;
            probes.FindAll(size => returns(size)).ForEach(search.Answered);
            search.EndRound(isReachable);
        }
        return sent;
    }
}
