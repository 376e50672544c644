using System.Text.RegularExpressions;
using OverlayNet.TestHarness;
using OverlayNet.Tools;
using OverlayNet.Tools.Help;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.UnitTests.Tools;

// Every overlaynet command line that README and manual show is one that the program takes. Nothing is run.
public sealed partial class ReferencePageTests
{
    public static TheoryData<string> Pages => [.. ManualFiles.All];

    [Theory]
    [MemberData(nameof(Pages))]
    public void The_program_takes_what_the_page_shows(string page)
    {
        var root = CommandLine.Root();
        var text = File.ReadAllText(Path.Combine(Tree.Root, page));

        var wrong = new List<string>();
        foreach (var line in Shown().Matches(text).Select(match => match.Groups[1].Value.Trim()))
        {
            // What another program is to say is a number where these pages use it.
            var parsed = root.Parse(
                [.. Word().Matches(Substitution().Replace(line, "1")).Select(word => Quotes().Replace(word.Value, ""))]);
            var isMention = parsed.CommandResult.Tokens.Count == 0
                && parsed.UnmatchedTokens.Count == 0 && ParseComplaint.PathOf(parsed.CommandResult.Command) == $"overlaynet {line}";
            if (!isMention && parsed.Action is not HelpPage && ParseComplaint.Of(parsed) is { } complaint)
                wrong.Add($"overlaynet {line}: {complaint.Message}");
        }

        Assert.True(wrong.Count == 0, $"{page}:\n{string.Join('\n', wrong)}");
    }

    // At the beginning of a line or of inline code, up to two spaces (a comment), a pipe, a redirection, an option in brackets or the
    // code's end.
    [GeneratedRegex(@"(?:^[ $]*(?:sudo )?|`(?:sudo )?|\$\(|&& (?:sudo )?)overlaynet ((?=[a-z-])(?:'[^'\n]*'|""[^""\n]*""|(?!  )[^'""`|<>&;#()[\n])+)", RegexOptions.Multiline)]
    private static partial Regex Shown();

    [GeneratedRegex(@"(?:'[^']*'|""[^""]*""|[^\s'""])+")]
    private static partial Regex Word();

    [GeneratedRegex(@"""\$\([^)]*\)""")]
    private static partial Regex Substitution();

    [GeneratedRegex(@"['""]")]
    private static partial Regex Quotes();
}
