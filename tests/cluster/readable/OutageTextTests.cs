using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Readable;

/// <summary>Messages during an outage come from timeouts and broken connections, which .NET words in its own terms.</summary>
public sealed partial class OutageTextTests
{
    [Fact]
    public void A_frozen_and_then_dead_manager_is_described_without_framework_terms()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Cli("network", "create", "app");
        var before = worker.Log.Length;

        Commands.Run("kill", "-STOP", Cluster.Number(manager.Pid)).Succeeded();
        Wait.Until("the worker logs a timeout", () => worker.Log[before..].Contains("timed out", StringComparison.Ordinal),
            TimeSpan.FromSeconds(60), () => worker.Log);
        var frozen = Read(worker);
        manager.Kill();

        var everything = frozen + Read(worker) + worker.Log + manager.Log;
        Assert.Contains("Connection refused", everything, StringComparison.Ordinal);
        Assert.DoesNotMatch(FrameworkTerm(), everything);
    }

    [Fact]
    public void The_columns_of_status_are_under_their_headings()
    {
        using var cluster = Cluster.Start(1);

        var lines = cluster.Nodes[0].Cli("status").Output.Split('\n');

        var table = lines.SkipWhile(line => !line.EndsWith("LAST ERROR", StringComparison.Ordinal)).TakeWhile(line => line != "").ToList();
        Assert.True(table.Count > 5);
        Assert.All(table.Skip(1), row => Assert.Equal("   -", row[(table[0].IndexOf("LAST ERROR", StringComparison.Ordinal) - 3)..]));
        Assert.All(lines, line => Assert.True(line.Length <= 120, $"wider than 120 columns: {line}"));
    }

    private static string Read(ClusterNode node) => string.Concat(
        ((string[])["status", "events", "doctor", "network ls", "run --network app -- true"]).AsParallel()
            .Select(command => node.TryCli(command.Split(' '))).Select(result => result.Output + result.Error));

    [GeneratedRegex(@"(?i:exception|was canceled)|\b(System|Microsoft|Grpc|OverlayNet)\.[A-Z]|HttpClient|An error occurred")]
    private static partial Regex FrameworkTerm();
}
