using System.Text.RegularExpressions;
using OverlayNet.TestHarness;
using OverlayNet.UnitTests.Promises;

namespace OverlayNet.UnitTests.Tools;

/// <summary>Messages and the manual use the terms that operators search for (CONTRIBUTING.md).</summary>
public sealed partial class PlainLanguageTests
{
    [Fact]
    public void Messages_use_standard_terms()
    {
        // The compiler adds "Name = " for the ToString of each record.
        var sentences = SaidPromises.Strings()
            .Where(text => text.Contains(' ', StringComparison.Ordinal) && !text.EndsWith(" = ", StringComparison.Ordinal)).ToList();

        Assert.True(sentences.Count > 1000);
        AssertNone(sentences.Where(text => HouseTerm().IsMatch(text)));
    }

    [Fact]
    public void The_manual_the_web_UI_and_the_alerts_use_standard_terms()
    {
        var page = Directory.GetFiles(Path.Combine(Tree.Root, "daemon/Ui/page")).SelectMany(File.ReadLines)
            .Where(line => !Comment().IsMatch(line)).SelectMany(line => Quoted().Matches(line)).Select(text => text.Value);
        var monitoring = Directory.GetFiles(Path.Combine(Tree.Root, "tools/monitoring")).SelectMany(File.ReadLines);

        AssertNone(page.Concat(monitoring).Concat(Prose(ManualFiles.All)).Where(text => HouseTerm().IsMatch(text)));
    }

    [Fact]
    public void The_manual_says_which_kind_of_VIP_it_means() =>
        AssertNone(Prose(ManualFiles.ForOperators).Where(line => BareVip().IsMatch(line)));

    private static void AssertNone(IEnumerable<string> found) => Assert.True(!found.Any(), string.Join('\n', found));

    /// <summary>The pages' lines, without code and link targets.</summary>
    private static IEnumerable<string> Prose(IEnumerable<string> pages) =>
        pages.SelectMany(page => Code().Replace(ManualFiles.Read(page), "").Split('\n').Select(line => $"{page} : {line}"));

    // Released identifiers, such as the runbook kernel-mended and the event kind 'mended', keep their spelling.
    [GeneratedRegex(@"(?<![-_./'\w])(mend(s|ed|ing)?|patience|signs? of life|way (outside|in)|anew|octets?|clear networks?|strangers?"
        + @"|followed connections|as above)(?![-_'\w])", RegexOptions.IgnoreCase)]
    private static partial Regex HouseTerm();

    [GeneratedRegex(@"(?<!([Ss]ervice|[Ff]loating|service\*\*) |[-\w$])VIPs?\b")]
    private static partial Regex BareVip();

    [GeneratedRegex(@"```.*?```|`[^`\n]*`|\]\([^)]*\)", RegexOptions.Singleline)]
    private static partial Regex Code();

    [GeneratedRegex(@"^\s*(//|/?\*)")]
    private static partial Regex Comment();

    [GeneratedRegex(@"'[^']* [^']*'|`[^`]* [^`]*`|""[^""]* [^""]*""")]
    private static partial Regex Quoted();
}
