using OverlayNet.Daemon.Managers;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Managers;

public sealed class CompactionCheckTests
{
    [Fact]
    public async Task History_that_stays_for_hours_is_a_warning_until_it_is_compacted()
    {
        await using var f = await RegistryFixture.StartAsync(nodes: 3);
        var time = new ManualTime();
        var check = new CompactionCheck(time);

        Assert.Equal("info", await SeverityAfterAsync(hours: 0));
        Assert.Equal("warning", await SeverityAfterAsync(hours: 4));
        await f.Store.CompactAsync(f.Registry.Current.Revision);
        Assert.Null(await SeverityAfterAsync(hours: 1));
        // An idle store has nothing to compact.
        Assert.Null(await SeverityAfterAsync(hours: 4));
        await f.NetworkAsync();
        Assert.Equal("warning", await SeverityAfterAsync(hours: 4));

        async Task<string?> SeverityAfterAsync(int hours)
        {
            time.Advance(TimeSpan.FromHours(hours));
            await check.RunAsync(f.Store, default);
            return check.Finding?.Severity;
        }
    }
}
