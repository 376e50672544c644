using System.Text.Json.Nodes;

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

    [Theory]
    [InlineData(null, "passwords witnesses")]
    [InlineData("0.1", "passwords witnesses")]
    [InlineData("0.2", "witnesses")]
    [InlineData("0.3", "")]
    public async Task Only_what_the_chosen_release_lacks_blocks_the_downgrade(string? release, string blocking)
    {
        await using var daemon = (await FakeDaemon.Start()).On(Question, """
            {"version":"0.4.0","earlierNodes":{"node2":"0.3"},"obstacles":[
             {"capability":"passwords","since":"0.2","remedy":"r"},{"capability":"witnesses","since":"0.3","remedy":"r"}]}
            """);
        string[] command = ["cluster", "downgrade", "--check", .. release is null ? [] : new[] { "--to", release }];

        var (code, text, _) = await daemon.Run(command);
        var (_, json, _) = await daemon.Run([.. command, "--json"]);

        Assert.Equal(blocking.Length == 0 ? 0 : 1, code);
        Assert.Equal(blocking, string.Join(' ', JsonNode.Parse(json)!["obstacles"]!.AsArray().Select(one => (string?)one!["capability"])));
        Assert.Contains(code == 0 ? "you can install release 0.3" : "Release 0.3 supports all of these", text, StringComparison.Ordinal);
        Assert.Contains("Node node2 runs release 0.3", text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task What_has_no_first_release_blocks_every_downgrade()
    {
        await using var daemon = (await FakeDaemon.Start()).On(Question, """{"obstacles":[{"capability":"new","remedy":"r"}]}""");

        Assert.Equal(1, (await daemon.Run("cluster", "downgrade", "--check", "--to", "0.3")).Item1);
    }

    [Fact]
    public async Task An_unknown_release_is_refused_with_the_known_ones()
    {
        await using var daemon = await FakeDaemon.Start();

        var (code, _, error) = await daemon.Run("cluster", "downgrade", "--check", "--to", "0.1.0");

        Assert.Equal(2, code);
        Assert.Contains("0.1, 0.2, 0.3", error, StringComparison.Ordinal);
        Assert.Empty(daemon.Asked);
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
