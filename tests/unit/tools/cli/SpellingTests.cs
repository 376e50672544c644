namespace OverlayNet.UnitTests.Tools;

public sealed class SpellingTests
{
    [Theory]
    [InlineData("floating-vip rm front", "vip rm front")]
    [InlineData("floating-vips", "vips")]
    [InlineData("init --dc-name fra", "init --dc fra")]
    [InlineData("service export-to-peer --to east web", "service export --to east web")]
    [InlineData("service import-from-peer west:app/web", "service import west:app/web")]
    [InlineData("service update --service-vip 10.0.0.9 --service-vip6 fd00::9 --export-to east --import-from west:a/b web",
        "service update --vip 10.0.0.9 --vip6 fd00::9 --export east --import west:a/b web")]
    [InlineData("network ls --peer all", "network ls --dc all")]
    public async Task The_clear_spelling_and_the_released_one_send_the_same_request(string clear, string released)
    {
        await using var daemon = await FakeDaemon.Start();

        await daemon.Run(clear.Split(' '));
        await daemon.Run(released.Split(' '));

        Assert.Equal(2, daemon.Asked.Count);
        Assert.Equal(daemon.Asked.First(), daemon.Asked.Last());
    }
}
