namespace OverlayNet.TestHarness.Failover;

/// <summary>The sample configurations of Debian's keepalived package, read where they are installed.</summary>
public static class KeepalivedSamples
{
    private static string Folder => new[] { "", "/var/cache/overlaynet-test/keepalived" }
        .Select(root => $"{root}/usr/share/doc/keepalived/samples").FirstOrDefault(Directory.Exists)
        ?? throw new InvalidOperationException("keepalived's samples are not there: tools/install-packages unit");

    /// <summary>The names of those with a line that begins so.</summary>
    public static IEnumerable<string> With(string keyword) => Directory.GetFiles(Folder, "keepalived.conf.*").Order(StringComparer.Ordinal)
        .Where(path => File.ReadLines(path).Any(line => line.StartsWith(keyword, StringComparison.Ordinal)))
        .Select(path => Path.GetFileName(path));

    public static string Text(string sample) => File.ReadAllText($"{Folder}/{sample}");

    /// <summary>Imports it as that node's file, and applies the result unchanged.</summary>
    public static void Apply(string sample, ClusterNode node)
    {
        var file = $"{node.Directory}/imported.yaml";
        File.WriteAllText(file, node.Cli("import", "keepalived", $"{node.Name}={Folder}/{sample}").Output);
        node.Cli("apply", "-f", file);
    }
}
