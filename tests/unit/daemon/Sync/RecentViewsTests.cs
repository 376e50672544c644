using OverlayNet.Contracts;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.UnitTests.Daemon.Sync;

public sealed class RecentViewsTests
{
    [Fact]
    public void A_manager_outlasts_one_missed_probe_but_not_many()
    {
        static ManagersView View(string node, long revision) => new() { Node = node, Position = new(1, revision) };
        var time = new ManualTime();
        var views = new RecentViews(time);
        views.Update([View("a", 1), View("b", 1)]);

        time.Advance(TimeSpan.FromSeconds(5));
        views.Update([View("a", 2)]);
        Assert.Equal([("a", 2L), ("b", 1L)], views.All.Select(view => (view.Node, view.Position.Revision)));

        time.Advance(TimeSpan.FromSeconds(10));
        views.Update([View("a", 2)]);
        Assert.Equal("a", Assert.Single(views.All).Node);
    }
}
