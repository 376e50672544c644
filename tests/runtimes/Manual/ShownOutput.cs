using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Manual;

/// <summary>
/// Keeps the manual's sample output real. Values differ from run to run, so only table headings and labels are compared. With
/// OVERLAYNET_WRITE_MANUAL=1, a line <c>?</c> under a command is replaced by its output, and <c>? N</c> by the first N lines.
/// </summary>
internal sealed partial class ShownOutput
{
    private const string Variable = "OVERLAYNET_WRITE_MANUAL";

    private readonly List<string> _differences = [];
    private readonly List<(string Page, int Line, string[] Output)> _recorded = [];

    public void Compare(string page, TypedLine command, string printed)
    {
        var output = printed.TrimEnd().Split('\n').Select(line => line.TrimEnd()).ToArray();
        if (command.Shown is [var only] && Placeholder().Match(only) is { Success: true } placeholder)
        {
            if (Environment.GetEnvironmentVariable(Variable) != "1")
                _differences.Add($"{page}: the output of '{command.Text}' is missing; run this test with {Variable}=1");
            else if (int.TryParse(placeholder.Groups[1].ValueSpan, out var count) && count < output.Length)
                _recorded.Add((page, command.ShownAt, [.. output[..count], "..."]));
            else
                _recorded.Add((page, command.ShownAt, output));
            return;
        }
        if (Structure(command.Shown).Except(Structure(output)).FirstOrDefault() is { } missing)
            _differences.Add($"{page} shows '{missing}' under '{command.Text}', which printed:\n{printed}");
    }

    /// <summary>Writes the recorded output into the pages, and returns where the pages differ from what was printed.</summary>
    public IReadOnlyList<string> Finish()
    {
        foreach (var page in _recorded.GroupBy(recorded => Path.Combine(Tree.Root, recorded.Page)))
        {
            var outputs = page.ToDictionary(recorded => recorded.Line, recorded => recorded.Output);
            File.WriteAllLines(page.Key, File.ReadAllLines(page.Key).SelectMany((line, at) => outputs.GetValueOrDefault(at, [line])));
        }
        return _differences;
    }

    private static IEnumerable<string> Structure(IEnumerable<string> lines) => lines.Select(line => HeadingsOrLabel().Match(line))
        .Where(match => match.Success).Select(match => string.Join(' ', match.Value.Split(' ', StringSplitOptions.RemoveEmptyEntries)));

    [GeneratedRegex(@"^\?(?: (\d+))?$")]
    private static partial Regex Placeholder();

    [GeneratedRegex(@"^ *[A-Z]+(?: +[A-Z][A-Z0-9/-]*)+$|^[A-Z][A-Za-z ]+:(?= )")]
    private static partial Regex HeadingsOrLabel();
}
