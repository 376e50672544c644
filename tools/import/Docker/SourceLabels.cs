using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Converts the labels of a Docker network or service.</summary>
internal static class SourceLabels
{
    // The registry's limits (docs/reference/limits.md), less the two labels that the import and 'apply' add.
    private const int MaxKey = 128, MaxValue = 4096, MaxCount = 1022;

    public static Dictionary<string, string> Convert(IEnumerable<MapEntry> entries, Imported into)
    {
        var labels = new Dictionary<string, string>();
        foreach (var (place, key, node) in entries)
        {
            var value = node is TextNode { IsNothing: false, Text: var text } ? text : "";
            if (key == ApplyRequest.SetLabel)
                into.Note(place, $"the label '{key}' is reserved, so it is not imported", "rename the label");
            else if (key.Length is 0 or > MaxKey || key.Contains('=', StringComparison.Ordinal) || value.Length > MaxValue
                || labels.Count == MaxCount)
                into.Note(place, $"the label '{key}' is not imported",
                    $"use at most {MaxCount} labels, with keys of 1-{MaxKey} characters without '=' and values of at most {MaxValue}");
            else
                labels[key] = value;
        }
        return labels;
    }
}
