using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Tools;

/// <summary>Every runbook has the same structure, so that an operator who is paged knows where to look.</summary>
public sealed class OperatorPageTests
{
    private static readonly string[] Sections = ["## Impact", "## Diagnosis", "## Fix"];

    public static TheoryData<string> Runbooks =>
        [.. Directory.GetFiles(Path.Combine(Tree.Root, "docs", "runbooks"), "*.md").Where(page => Path.GetFileName(page) != "README.md")
            .Select(page => Path.GetRelativePath(Tree.Root, page)).Order(StringComparer.Ordinal)];

    [Theory]
    [MemberData(nameof(Runbooks))]
    public void A_runbook_starts_with_a_title_that_names_its_alert(string runbook)
    {
        var title = File.ReadLines(Path.Combine(Tree.Root, runbook)).First();

        Assert.StartsWith("# OverlayNet", title, StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Runbooks))]
    public void A_runbook_is_in_the_index(string runbook) => Assert.Contains(
        $"]({Path.GetFileName(runbook)})", File.ReadAllText(Path.Combine(Tree.Root, "docs/runbooks/README.md")), StringComparison.Ordinal);

    [Theory]
    [MemberData(nameof(Runbooks))]
    public void A_runbook_gives_impact_diagnosis_and_fix(string runbook)
    {
        var headings = File.ReadLines(Path.Combine(Tree.Root, runbook))
            .Where(line => line.StartsWith("## ", StringComparison.Ordinal)).ToArray();

        Assert.Equal(Sections, headings);
    }
}
