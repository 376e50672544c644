using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.UnitTests.Daemon.Registry.Store;

public sealed class RecentLogTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [InlineData(8)]
    public void It_keeps_the_newest_entries_in_order_while_it_grows_wraps_and_restarts(int capacity)
    {
        var log = new RecentLog<int>(capacity);
        foreach (var start in new[] { 100, 0 })
        {
            log.Start(start);
            Assert.Equal([], log.Read(start + 1, out _));
            for (var last = start + 1; last <= start + 20; last++)
            {
                log.Append(last, last);
                var oldest = Math.Max(start + 1, last - capacity + 1);
                Assert.Null(log.Read(oldest - 1, out _));
                for (var from = oldest; from <= last + 1; from++)
                    Assert.Equal(Enumerable.Range(from, last - from + 1), log.Read(from, out _));
            }
        }
    }

    [Fact]
    public void An_empty_log_does_not_allocate_its_capacity()
    {
        var before = GC.GetAllocatedBytesForCurrentThread();
        new RecentLog<int>(1_000_000).Start(0);
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 100_000);
    }
}
