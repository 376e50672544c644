using OverlayNet.Contracts;
using OverlayNet.Daemon.Discovery;

namespace OverlayNet.UnitTests.Daemon.Sync;

public sealed class RecentProbesTests
{
    [Fact]
    public void A_manager_outlasts_one_missed_probe_but_not_many()
    {
        static ProbedNode Silent(string node) => new(new Uri($"https://{node}"), null);
        static ProbedNode Answer(string node, long revision) =>
            Silent(node) with { View = new ManagersView { Node = node, Position = new(1, revision) } };
        var time = new ManualTime();
        var probes = new RecentProbes(time);
        var renewed = Silent("c") with { IsRenewedManager = true };
        probes.Update([Answer("a", 1), Answer("b", 1), renewed]);

        time.Advance(TimeSpan.FromSeconds(5));
        probes.Update([Answer("a", 2), Silent("b"), Silent("c")]);
        Assert.Equal([("a", 2L), ("b", 1L)], ProbedNode.ViewsOf(probes.All).Select(view => (view.Node, view.Position.Revision)));
        Assert.Contains(renewed, probes.All);

        time.Advance(TimeSpan.FromSeconds(10));
        probes.Update([Answer("a", 2), Silent("b"), Silent("c")]);
        Assert.Equal("a", Assert.Single(probes.All).View!.Node);
    }
}
