using System.Text.RegularExpressions;
using OverlayNet.TestHarness;
using OverlayNet.UnitTests.Promises;

namespace OverlayNet.UnitTests.Tools;

/// <summary>Every link of the manual, and every mention of one of its pages, leads to the page and the heading.</summary>
public sealed partial class ManualLinkTests
{
    private static readonly string[] Versions =
        ["docs/operate/upgrade.md", "docs/reference/changelog.md", "docs/reference/compatibility.md"];

    public static TheoryData<string> Pages => [.. ManualFiles.All, "CONTRIBUTING.md"];

    [Theory]
    [MemberData(nameof(Pages))]
    public void Links_lead_to_a_page_and_its_heading(string page) => Assert.Empty(
        from link in LinksOf(page)
        where !Path.Exists(Path.Combine(Tree.Root, link.Page)) || IsForward(link.Page)
            || (link.Anchor.Length > 0 && !AnchorsOf(link.Page).Contains(link.Anchor))
        select $"{link.Page}#{link.Anchor}");

    [Fact]
    public void The_package_has_everything_that_its_pages_link_to() => Assert.Empty(
        from page in ManualFiles.All.Except(["README.md"])
        from link in LinksOf(page)
        where !link.Page.StartsWith("docs/", StringComparison.Ordinal) || link.Page == "docs/examples/compose.yaml"
        select $"{page}: {link.Page}");

    [Fact]
    public void Every_page_can_be_reached_from_the_index()
    {
        var reached = new List<string> { "README.md", "docs/README.md" };
        for (var next = 1; next < reached.Count; next++)
            reached.AddRange(LinksOf(reached[next]).Select(link => link.Page).Intersect(ManualFiles.All).Except(reached).ToList());

        Assert.All(ManualFiles.All.Except(reached), page => Assert.True(IsForward(page), page));
    }

    [Fact]
    public void Messages_alerts_and_packaged_files_name_pages_that_exist()
    {
        var files =
            new[] { "tools/monitoring", "tools/packaging" }.SelectMany(folder => Directory.GetFiles(Path.Combine(Tree.Root, folder)));
        var named = files.Select(File.ReadAllText).Concat(SaidPromises.Strings()).SelectMany(text => PageName().Matches(text))
            .Select(match => $"docs/{match.Groups[1].Value}").ToHashSet();

        Assert.True(named.Count > 35);
        Assert.Empty(named.Except(ManualFiles.All.Where(page => !IsForward(page))));
    }

    [Fact]
    public void Only_the_pages_on_versions_mention_earlier_releases() => Assert.Empty(
        from page in ManualFiles.ForOperators.Except(Versions)
        from line in ManualFiles.Read(page).Split('\n')
            // The help for 'cluster downgrade' and for one setting is about them.
        where EarlierRelease().IsMatch(line) && !page.EndsWith("/commands/cluster.md", StringComparison.Ordinal)
            && !line.StartsWith("| `firewall.inheritedForwarding`", StringComparison.Ordinal)
        select $"{page}: {line}");

    /// <summary>Released programs and packages name the pages at the top of docs/, which only point to the manual's folders.</summary>
    private static bool IsForward(string page) =>
        Path.GetDirectoryName(page) == "docs" && page != "docs/README.md" && Path.GetExtension(page) == ".md";

    private static IEnumerable<(string Page, string Anchor)> LinksOf(string page) =>
        from link in Link().Matches(WithoutBlocks(page))
        let target = link.Groups[1].Value
        where !target.Contains("://", StringComparison.Ordinal)
        select (target.Length == 0 ? page : Path.GetRelativePath(Tree.Root, Path.Combine(Tree.Root, page, "..", target)),
            link.Groups[2].Value);

    // As GitHub makes them.
    private static IEnumerable<string> AnchorsOf(string page) => Heading().Matches(WithoutBlocks(page))
        .Select(heading => NotInAnchor().Replace(heading.Groups[1].Value, "").ToLowerInvariant().Replace(' ', '-'));

    private static string WithoutBlocks(string page) => Block().Replace(ManualFiles.Read(page), "");

    [GeneratedRegex(@"\]\(([^)#]*)#?([^)]*)\)")]
    private static partial Regex Link();

    [GeneratedRegex("^#+ (.*)", RegexOptions.Multiline)]
    private static partial Regex Heading();

    [GeneratedRegex(@"\]\([^)]*\)|[^\w\- ]")]
    private static partial Regex NotInAnchor();

    [GeneratedRegex("```.*?```", RegexOptions.Singleline)]
    private static partial Regex Block();

    [GeneratedRegex(@"(?:\bdocs|/doc/overlaynet)/([\w/-]+\.md)")]
    private static partial Regex PageName();

    [GeneratedRegex(@"6af670d|a08996e|10d5ecc|\b(earlier|older|previous) (OverlayNet )?releases?\b|\brelease 0\.[123]\b")]
    private static partial Regex EarlierRelease();
}
