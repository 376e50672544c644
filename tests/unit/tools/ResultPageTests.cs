using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Tools;

/// <summary>docs/develop/results holds current figures that a reader can reproduce, and no test run adds to it.</summary>
public sealed class ResultPageTests
{
    private static readonly string Folder = Path.Combine(Tree.Root, "docs", "develop", "results");

    public static TheoryData<string> Pages =>
        [.. Directory.GetFiles(Folder).Select(page => Path.GetFileName(page)).Except(["README.md"]).Order(StringComparer.Ordinal)];

    [Theory]
    [MemberData(nameof(Pages))]
    public void A_page_is_in_the_index_and_gives_its_hardware_and_a_command_that_exists(string page)
    {
        var text = Read(page);
        var benchmarks = File.ReadAllText(Path.Combine(Tree.Root, "bench", "run"));

        Assert.Matches(@"^[a-z-]+\.md$", page);
        Assert.Contains($"]({page})", Read("README.md"), StringComparison.Ordinal);
        Assert.Matches(@"\*\*Hardware:\*\* .*\d+ vCPUs", text);
        Assert.Matches(@"\*\*Command:\*\* `[^`]*\./(bench/run|tools/test) ", text);
        foreach (Match run in Regex.Matches(text, @"`\./bench/run ([a-z-]+)"))
        {
            var name = run.Groups[1].Value;
            Assert.True(File.Exists(Path.Combine(Tree.Root, "bench", name, "run")) || Regex.IsMatch(benchmarks, $@"\b{name}\b"),
                $"there is no benchmark '{name}'");
        }
    }

    [Theory]
    [MemberData(nameof(Pages))]
    public void A_page_has_no_targets_or_lab_notes(string page) => Assert.DoesNotMatch(
        @"(?i)\b(aims?|target (is|was|of|\|)|goals?|presumably|probably|artefacts?|beside other|earlier runs?|last time|todo)\b",
            Read(page));

    [Fact]
    public void Swarm_is_not_compared_by_its_wait_for_a_missing_image_registry()
    {
        var milliseconds = Read("runtimes.md").Split('\n').Where(line => line.StartsWith("| Swarm", StringComparison.Ordinal))
            .SelectMany(row => Regex.Matches(row, @"\d[\d,]*")).Select(number => int.Parse(number.Value.Replace(",", ""))).ToList();

        Assert.NotEmpty(milliseconds);
        Assert.All(milliseconds, time => Assert.InRange(time, 1, 10_000));
    }

    [Theory]
    [InlineData("floating-vip-faults.md")]
    [InlineData("../../../README.md")]
    public void The_fault_runs_are_quoted_with_what_they_covered(string page)
    {
        var rows = Regex.Matches(Read("floating-vip-faults.md"), @"^\|[^|]+\|[^|]+\| (\d+) \| (\d+) \|", RegexOptions.Multiline);
        int Sum(int column) => rows.Sum(row => int.Parse(row.Groups[column].Value));

        Assert.Contains($"{Sum(1)} runs with random faults and three managers, of which {Sum(2)} forced a failover", Read(page));
    }

    // Reference pages, the manual's output and screenshots are regenerated only on request, and never under docs/develop/results.
    [Fact]
    public void No_test_benchmark_or_script_names_the_results_folder_outside_a_comment() => Assert.Empty(
        from folder in (string[])["tests", "bench", "tools", ".ci"]
        from file in Directory.EnumerateFiles(Path.Combine(Tree.Root, folder), "*", SearchOption.AllDirectories)
        where !Regex.IsMatch(file, $@"/(bin|obj|__pycache__)/|\.md$|/{nameof(ResultPageTests)}\.cs$")
        from line in File.ReadLines(file)
        where Regex.IsMatch(line, @"(docs|develop)\W{1,4}(results|soak)") && !Regex.IsMatch(line, @"^\s*(//|#|<!--)")
        select $"{Path.GetRelativePath(Tree.Root, file)}: {line.Trim()}");

    private static string Read(string page) => File.ReadAllText(Path.Combine(Folder, page));
}
