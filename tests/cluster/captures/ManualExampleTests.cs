using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Captures;

/// <summary>
/// Every example of the manual on captures prints the lines that the page shows, apart from their numbers and their order.
/// </summary>
public sealed partial class ManualExampleTests
{
    [Fact]
    public void Each_example_prints_what_the_page_shows()
    {
        using var cluster = Cluster.Start(2);
        var (node1, node2) = (cluster.Nodes[0], cluster.Nodes[1]);
        node1.Cli("network", "create", "--subnet", "10.10.0.0/24", "app");
        node1.Cli("service", "create", "--network", "app", "--port", "80", "web");
        node1.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "--priority", "node2=100",
            "front");
        cluster.Attach("client1", node1, "app");
        cluster.AddBackend("web1", node1, "app", "web");
        cluster.Attach("client2", node2, "app").Start("sh", "-c", "while sleep 0.2; do curl -s web; done").Says("web1");
        Wait.Until("the floating VIP answers", () => Commands.In(cluster.Outside, "ping", "-c", "1", "-W", "1", "192.0.2.100").Code == 0);
        var examples = Example().Matches(File.ReadAllText(Path.Combine(Tree.Root, "docs/operate/capture.md"))
            + File.ReadAllText(Path.Combine(Tree.Root, "docs/reference/capture.md")));
        Assert.True(examples.Count >= 7);

        foreach (var groups in examples.Select(example => example.Groups))
        {
            var result = RunningCapture.Shell(node1, $$"""
                overlaynet() { {{RunningCapture.Program}} --socket {{node1.Socket}} "$@"; }
                ssh() { ip netns exec {{node2.Netns}} {{RunningCapture.Program}} --socket {{node2.Socket}} "${@:3}"; }
                set -o pipefail
                { {{groups[1].Value}}; } 2>&1
                """).Succeeded();
            var shown = groups[2].Value.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(Shape).ToHashSet();
            var printed = result.Lines.Select(Shape).ToHashSet();
            var isExcerpt = shown.Remove("...");
            Assert.True(isExcerpt ? shown.IsSubsetOf(printed) : shown.SetEquals(printed),
                $"missing:\n{string.Join('\n', shown.Except(printed))}\n{result}");
        }
    }

    // The counts of errors and warnings stay, and so do the digits of names.
    private static string Shape(string line) => Number().Replace(line.Replace("behind", "ahead of", StringComparison.Ordinal), "N");

    [GeneratedRegex(@"^\$ (.*)\n((?:(?!\$ |```).*\n)*)", RegexOptions.Multiline)]
    private static partial Regex Example();

    [GeneratedRegex(@"\b\d+\b(?! errors?| warnings?)")]
    private static partial Regex Number();
}
