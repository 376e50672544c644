namespace OverlayNet.TestRunner.Scheduling;

/// <summary>Which tests a command line asks for.</summary>
internal static class Selection
{
    /// <summary>The selectors of a tier's file: one a line, without comments.</summary>
    public static List<string> ReadTier(IEnumerable<string> lines) =>
        [.. lines.Select(line => line.Split('#')[0].Trim()).Where(line => line.Length > 0)];

    /// <summary>The tests that any selector matches, in the selectors' order; without selectors, all. Never a soak test.</summary>
    /// <exception cref="UsageException">A selector matches nothing.</exception>
    public static List<Test> Of(IReadOnlyList<Test> tests, IReadOnlyList<string> selectors)
    {
        var regular = tests.Where(test => !test.Method.Soak).ToList();
        if (selectors.Count == 0)
            return regular;
        return [.. selectors.SelectMany(selector => regular.FindAll(test => test.Matches(selector)) is { Count: > 0 } found
            ? found
            : throw new UsageException($"no test matches '{selector}'", "'tools/test all --list' prints the paths to choose from"))
            .Distinct()];
    }

    /// <summary>The soak tests with this text in their name; "all": every one.</summary>
    /// <exception cref="UsageException">There is none.</exception>
    public static List<Test> OfSoak(IReadOnlyList<Test> tests, string name) =>
        tests.Where(test => test.Method.Soak && (name == "all" || test.Method.FullName.Contains(name, StringComparison.OrdinalIgnoreCase)))
            .ToList() is { Count: > 0 } found
            ? found
            : throw new UsageException($"no soak test has '{name}' in its name", "'tools/test soak --list' prints them");
}
