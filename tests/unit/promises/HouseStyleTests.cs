using System.Diagnostics;
using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Promises;

/// <summary>What the compiler does not refuse: a line's width, and white space. The rest of .editorconfig ends the build.</summary>
public sealed partial class HouseStyleTests
{
    private const int Columns = 140;

    [Fact]
    public void NoLineIsWiderThanAScreen()
    {
        var wide = Directory.EnumerateDirectories(Tree.Root)
            .Where(folder => !Path.GetFileName(folder).StartsWith('.'))
            .SelectMany(folder => Directory.EnumerateFiles(folder, "*.cs", SearchOption.AllDirectories))
            .Where(file => !file.Contains("/obj/", StringComparison.Ordinal))
            .SelectMany(WideLines);
        Assert.Empty(wide);
    }

    [Fact]
    public void EveryPropertyTestIsSeeded() => Assert.Empty(
        from file in Directory.EnumerateFiles(Path.Combine(Tree.Root, "tests"), "*.cs", SearchOption.AllDirectories)
        where UnseededProperty().IsMatch(QuotedText().Replace(File.ReadAllText(file), ""))
        select $"{Path.GetRelativePath(Tree.Root, file)}: give the property a Config with WithReplay");

    // Text in quotes counts nothing: there is not always a place to break it.
    private static IEnumerable<string> WideLines(string file) =>
        RawText().Replace(File.ReadAllText(file), text => new string('\n', text.Value.Count(c => c == '\n')))
            .Split('\n')
            .Select((line, index) => (Line: line, Number: index + 1))
            .Where(at => at.Line.Length > Columns && QuotedText().Replace(at.Line, "").Length > Columns)
            .Select(at => $"{Path.GetRelativePath(Tree.Root, file)}:{at.Number}: {at.Line.Length} columns, {Columns} at most");

    [Fact]
    public async Task TheFormatterFindsNothingToChange()
    {
        using var formatter = Process.Start(new ProcessStartInfo("dotnet")
        {
            ArgumentList = { "format", "whitespace", "--folder", Tree.Root, "--verify-no-changes" },
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        })!;
        var errors = formatter.StandardError.ReadToEndAsync();
        var said = await formatter.StandardOutput.ReadToEndAsync();
        await formatter.WaitForExitAsync();
        Assert.True(formatter.ExitCode == 0, $"run 'dotnet format whitespace --folder .'\n{said}{await errors}");
    }

    [GeneratedRegex("(?<quotes>\"{3,}).*?\\k<quotes>", RegexOptions.Singleline)]
    private static partial Regex RawText();

    [GeneratedRegex(@"\.(Quick|Verbose)Check\w*\(|\bCheck\.(Quick|Verbose)|\[Property\b|\bConfig\.(Quick|Verbose)(?![^;]*WithReplay)")]
    private static partial Regex UnseededProperty();

    [GeneratedRegex("\".*\"")]
    private static partial Regex QuotedText();
}
