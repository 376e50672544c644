namespace OverlayNet.UnitTests.Tools;

public sealed class ClusterCommandTests
{
    private const string Question = "GET /v1/downgrade";

    [Fact]
    public async Task A_downgrade_that_nothing_is_in_the_way_of_ends_with_0()
    {
        await using var daemon = (await FakeDaemon.Start()).On(Question, """{"version":"0.2.0","obstacles":[]}""");

        var (code, output, _) = await daemon.Run("cluster", "downgrade", "--check");

        Assert.Equal(0, code);
        Assert.Contains("you can install the release before 0.2.0", output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task What_is_in_the_way_is_listed_with_its_remedy()
    {
        await using var daemon = (await FakeDaemon.Start()).On(Question,
            """{"version":"0.2.0","obstacles":[{"capability":"passwords","usedBy":["vip front","vip back"],"remedy":"remove the VIP"}]}""");

        var (code, output, _) = await daemon.Run("cluster", "downgrade", "--check");

        Assert.Equal(1, code);
        Assert.Equal("passwords: this feature blocks the downgrade; used by vip front, vip back\n  remedy: remove the VIP\n", output);
    }

    [Fact]
    public async Task Without_check_it_says_how_a_downgrade_is_made()
    {
        await using var daemon = await FakeDaemon.Start();

        var (code, _, error) = await daemon.Run("cluster", "downgrade");

        Assert.Equal(2, code);
        Assert.Contains("--check", error, StringComparison.Ordinal);
        Assert.Empty(daemon.Asked);
    }
}
