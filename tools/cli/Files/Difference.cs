using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Files;

/// <summary>What an apply does or would do, for people: <c>+</c> made, <c>~</c> changed, <c>-</c> removed, with the settings that
/// differ.</summary>
internal static class Difference
{
    public static void Write(TextWriter output, ObjectChange change)
    {
        var sign = change.Before is null ? '+' : change.After is null ? '-' : '~';
        output.WriteLine($"{sign} {change.Kind} {change.Name}{(change.Network is { } network ? $" on {network}" : "")}");
        if (change.After is null)
            return;
        if (change.DroppedName() is { } old)
            output.WriteLine($"    name: {old} -> {change.Name}");
        if (change.Adopted)
            output.WriteLine("    (adopted: --prune removes it when it leaves the files)");
        if (change.WaitSeconds > 0)
            output.WriteLine($"    (waits {Text.Number(change.WaitSeconds)} s for the previous holder's lease to end; " +
                "the address is unreachable meanwhile)");
        var (before, after) = (Settings(change.Before), Settings(change.After));
        foreach (var (key, text) in after)
        {
            if (!before.TryGetValue(key, out var was))
                output.WriteLine($"    {key}: {text}");
            else if (was != text)
                output.WriteLine($"    {key}: {was} -> {text}");
        }
        foreach (var (key, text) in before.Where(entry => !after.ContainsKey(entry.Key)))
            output.WriteLine($"    {key}: {text} -> (default)");
    }

    /// <summary><c>1 made, 2 changed, 0 removed</c>, leaving out what there is none of.</summary>
    public static string Count(IEnumerable<ObjectChange> changes, string made, string changed, string removed)
    {
        var counts = changes.GroupBy(change => change.Before is null ? made : change.After is null ? removed : changed)
            .Select(group => $"{Text.Number(group.Count())} {group.Key}").ToList();
        return counts.Count == 0 ? "nothing to do" : string.Join(", ", counts);
    }

    private static Dictionary<string, string> Settings(WantedObject? item) =>
        item is null ? [] : ObjectWords.Of(item).Where(setting => item.Service is null || setting.Key != "network")
            .ToDictionary(setting => setting.Key, setting => setting.Text);
}
