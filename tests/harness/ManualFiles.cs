namespace OverlayNet.TestHarness;

/// <summary>The README and the pages under docs/, by their paths in the source tree.</summary>
public static class ManualFiles
{
    public static IEnumerable<string> All => Directory.GetFiles(Path.Combine(Tree.Root, "docs"), "*.md", SearchOption.AllDirectories)
        .Select(page => Path.GetRelativePath(Tree.Root, page)).Append("README.md").Order(StringComparer.Ordinal);

    public static IEnumerable<string> ForOperators => All.Where(page => !page.StartsWith("docs/develop/", StringComparison.Ordinal));

    public static string Read(string page) => File.ReadAllText(Path.Combine(Tree.Root, page));
}
