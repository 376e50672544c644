using System.Text.RegularExpressions;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.UnitTests.Promises;

/// <summary>Paths of the source tree that others link to or run, and what monitoring files are known by.</summary>
internal static partial class FilePromises
{
    // What is run by its path, and what is installed from it.
    private static readonly string[] Programs = ["tools/quickstart", "tools/test", "tools/build", "tools/build-deb", "tools/docker-plugin",
        "bench/run", ".ci/run"];

    public static void List(PromiseList list)
    {
        foreach (var program in Programs.Where(path => Path.Exists(Path.Combine(Tree.Root, path))))
            list.Add($"file {program}");
        foreach (var folder in (string[])["docs", "docs/runbooks", "tools/monitoring", "tools/packaging"])
        {
            foreach (var file in Directory.GetFiles(Path.Combine(Tree.Root, folder)))
                list.Add($"file {folder}/{Path.GetFileName(file)}");
        }
        var rules = File.ReadAllText(Path.Combine(Tree.Root, "tools/monitoring/overlaynet.rules.yaml"));
        foreach (Match alert in Alert().Matches(rules))
            list.Add($"alert {alert.Groups[1].Value}", alert.Groups[2].Value);
    }

    [GeneratedRegex(@"- alert: (\w+)\n(?:(?!- alert:).)*?runbook_url: (\S+)", RegexOptions.Singleline)]
    private static partial Regex Alert();
}
