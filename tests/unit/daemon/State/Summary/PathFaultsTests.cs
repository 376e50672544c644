using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Summary;

public sealed class PathFaultsTests
{
    /// <param name="reports">Each pair of letters is a node and another that it cannot reach. Node x sends no heartbeats.</param>
    [Theory]
    [InlineData("ac bc dc ca cb cd", "c")]
    [InlineData("ac bc", "c")]
    [InlineData("ca cb", "c")]
    [InlineData("ab ba", "ab")]
    [InlineData("ab ac ad bc bd", "ab")]
    [InlineData("ax bx cx", "")]
    public void The_summary_blames_the_nodes_that_broken_paths_share(string reports, string blamed)
    {
        var faults = new PathFaults("abcd".ToDictionary(node => $"{node}", NodeObservations? (node) => new NodeObservations
        {
            BrokenPaths = [.. from path in reports.Split(' ') where path[0] == node select NodeObservations.PathTo($"{path[1]}", false)],
        }));

        Assert.Equal(blamed, string.Concat("abcdx".Where(node => faults.BlamedOn($"{node}").Count > 0)));
    }
}
