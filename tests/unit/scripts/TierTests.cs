using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Scripts;

/// <summary>What <c>tools/test</c> installs, lints, compiles and runs in each of its modes.</summary>
public sealed class TierTests : IDisposable
{
    private readonly ScriptTree _tree = new("tools/test", "tools/lib/dotnet.sh", ".ci/run");

    public TierTests()
    {
        foreach (var tool in (string[])["tools/install-packages", "tools/lint", "tools/guest-kernel", "tools/lib/cluster.sh",
            "tools/lib/debian-root"])
        {
            _tree.StandIn(tool);
        }
        _tree.Write("path/id", "#!/bin/sh\necho 0\n");
        _tree.StandIn("path/dotnet", """[ "$1" != msbuild ] || echo "analyzers $RunAnalyzers" >>calls""");
        foreach (var kind in (string[])["unit", "cluster", "guest", "runtimes"])
            _tree.Write($"tests/{kind}/{kind}.csproj", "");
        _tree.Write("tests/cluster/NameTests.cs", "public sealed class NameTests;");
    }

    public void Dispose() => _tree.Dispose();

    [Theory]
    [InlineData("", "default-tier", true, "unit cluster --runtime default")]
    [InlineData("release", "release-tier", false, "unit guest runtimes cluster --strict release")]
    [InlineData("all", "test", true, "unit guest runtimes cluster --strict all")]
    [InlineData("unit", "unit", true, "unit --strict all unit")]
    [InlineData("quick unit/dns", "unit", false, "unit --runtime quick unit/dns")]
    [InlineData("quick NameTests", "test", false, "cluster --runtime quick NameTests")]
    public void A_mode_has_its_packages_lint_projects_and_programs(string command, string packages, bool lints, string runnerArguments)
    {
        _tree.Run("tools/test", Words(command)).Succeeded();

        Assert.Contains($"install-packages {packages}", _tree.Calls);
        Assert.Equal(lints, _tree.Calls.Contains("lint "));
        Assert.Contains($"analyzers {(command.StartsWith("quick", StringComparison.Ordinal) ? "false" : "true")}", _tree.Calls);
        Assert.EndsWith($" {runnerArguments}", _tree.Calls.Single(IsRunner), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("quick", "quick needs a selector")]
    [InlineData("release dns", "release takes no selector, not 'dns'")]
    [InlineData("quick --fast dns", "unknown option '--fast'")]
    public void A_wrong_command_line_is_refused_before_anything_runs(string command, string error)
    {
        var result = _tree.Run("tools/test", Words(command));

        Assert.Equal(2, result.Code);
        Assert.StartsWith($"test: {error}\nremedy: ", result.Error, StringComparison.Ordinal);
        Assert.Empty(_tree.Calls);
    }

    [Fact]
    public void A_lint_error_fails_the_run_and_is_shown()
    {
        _tree.StandIn("tools/lint", "echo 'new.sh:2: a mistake'; exit 1");

        var result = _tree.Run("tools/test");

        Assert.Equal((1, "0 passed, 1 failed"), (result.Code, result.Lines[^1]));
        Assert.Contains("new.sh:2: a mistake", result.Lines);
        Assert.DoesNotContain(_tree.Calls, IsRunner);
    }

    [Theory]
    [InlineData("echo '10 passed, 0 failed'", "echo '5 passed, 0 failed, 2 skipped'", 0, "15 passed, 0 failed, 2 skipped")]
    [InlineData("echo '9 passed, 1 failed'; exit 1", "echo '5 passed, 0 failed'", 1, "14 passed, 1 failed")]
    [InlineData("echo '10 passed, 0 failed'", "echo '0 passed, 1 failed'; exit 1", 1, "10 passed, 1 failed")]
    public void CI_runs_both_tiers_and_ends_with_their_total(string first, string second, int code, string total)
    {
        _tree.StandIn("tools/test", $"""echo '[ 0:10] unit: 7 passed, 0 failed'; if [ -z "$1" ]; then {first}; else {second}; fi""");

        var result = _tree.Run(".ci/run");

        Assert.Equal(["test ", "test release"], _tree.Calls);
        Assert.Equal((code, total), (result.Code, result.Lines[^1]));
    }

    private static string[] Words(string command) => command.Split(' ', StringSplitOptions.RemoveEmptyEntries);

    private static bool IsRunner(string call) => call.Contains("TestRunner.dll", StringComparison.Ordinal);
}
