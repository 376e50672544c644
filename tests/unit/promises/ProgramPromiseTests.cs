using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.UnitTests.Promises;

/// <summary>
/// What was written against the released programs keeps working: commands, flags, exit codes, fields, routes, plugins' calls, settings and
/// paths, as each release's <c>programs.txt</c> lists them. What is new needs no line there. (Settings: <see cref="SettingPromiseTests"/>.)
/// </summary>
public sealed class ProgramPromiseTests
{
    /// <summary>Names a file that today's list is written to: the beginning of the next release's.</summary>
    private const string WriteTo = "OVERLAYNET_PROMISES_TO";

    private const string WhatToDo =
        """
        The released programs had this, and scripts, plugins, dashboards or older nodes use it (tests/unit/promises/released/*/programs.txt).
        Keep it beside what is new: an old name stays as an alias, a field is still written and read, an option that has no effect any more is still taken.
        Only where what was released was wrong, and nobody can have relied on it: change its line there, and say why in the commit.
        """;

    [Theory]
    [MemberData(nameof(Releases.Each), MemberType = typeof(Releases))]
    public async Task Everything_that_the_released_programs_had_is_there_and_means_the_same(string release)
    {
        var today = new PromiseList();
        CommandPromises.List(today);
        MessagePromises.List(today);
        FilePromises.List(today);
        await RoutePromises.List(today);
        await DockerPromises.List(today);
        if (Environment.GetEnvironmentVariable(WriteTo) is { Length: > 0 } file)
            await File.WriteAllLinesAsync(file, today.Lines());
        SaidPromises.List(today);

        var broken = Releases.List(release, "programs.txt").BrokenBy(today).ToList();

        Assert.True(broken.Count == 0, $"{string.Join('\n', broken)}\n\n{WhatToDo}");
    }

    [Theory]
    [InlineData("overlaynet tunnel rotate")]
    [InlineData("overlaynet network create --encrypted")]
    [InlineData("Service.backends")]
    [InlineData("GET /v1/peering")]
    [InlineData("says publish-on-internal")]
    [InlineData("says overlaynet_tunnel_key_generation")]
    public void The_loss_of_something_that_a08996e_had_is_noticed(string subject)
    {
        var released = Releases.List(Releases.OfA08996e, "programs.txt");
        var without = PromiseList.Read(released.Lines().Where(line => line.Split(": ")[0] != subject));

        Assert.Equal([$"{subject}: is gone"], released.BrokenBy(without));
    }
}
