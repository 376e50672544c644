using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Readable;

/// <summary>The health summary as <c>status --json</c> shows it.</summary>
internal static class SummaryReader
{
    public static JsonNode Summary(this ClusterNode node) => node.CliJson("status")["health"]!;

    /// <summary>Waits until the nodes have the same current entry, in this state.</summary>
    /// <param name="what">Kind and name.</param>
    /// <param name="state">Or <c>idle</c>.</param>
    /// <returns>Its start time.</returns>
    public static string UntilHealth(this IEnumerable<ClusterNode> nodes, string what, string state, string reason = "")
    {
        List<JsonNode?> entries = [];
        Wait.Until($"{what} is {state} ({reason})", () =>
        {
            entries = [.. nodes.Select(Summary).Select(summary => summary["entries"]!.AsArray()
                .FirstOrDefault(entry => !(bool)summary["stale"]! && $"{entry!["kind"]} {entry["name"]}" == what))];
            return entries.TrueForAll(entry => entry?["since"] is not null && JsonNode.DeepEquals(entry, entries[0])
                && ((bool)entry["idle"]! ? "idle" : $"{entry["state"]}") == state
                && $"{entry["reason"]}".Contains(reason, StringComparison.Ordinal));
        }, TimeSpan.FromSeconds(90), () => string.Join('\n', entries));
        return $"{entries[0]!["since"]}";
    }
}
