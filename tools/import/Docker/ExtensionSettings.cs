using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>The settings of a cluster file that a Compose file has under <c>x-overlaynet</c>.</summary>
internal static class ExtensionSettings
{
    public const string Key = "x-overlaynet";

    // Compose has keys of its own for these, and the conversion depends on them.
    public static readonly string[] OfComposeServices =
        ["name", "network", "port", "ports", "alias", "aliases", "label", "labels", "endpoint-mode", "replicas", "node", "nodes"];

    public static readonly string[] OfComposeNetworks =
        ["name", "subnet", "subnet6", "gateway", "gateway6", "ip-range", "internal", "mtu", "label", "labels"];

    /// <summary>Whoever reads the cluster file checks the keys and values.</summary>
    public static List<Setting> Read(FileNode? node, string[] reserved, List<Problem> problems)
    {
        var settings = new List<Setting>();
        foreach (var (place, key, value) in Entries(node, problems))
        {
            var setting = value switch
            {
                TextNode text => new Setting(key, text.Text),
                ListNode list when list.Items.All(item => item is TextNode) =>
                    new Setting(key, Several: [.. list.Items.Cast<TextNode>().Select(item => item.Text)]),
                MapNode map when map.Entries.All(entry => entry.Value is TextNode) =>
                    new Setting(key,
                        Named: map.Entries.DistinctBy(entry => entry.Key).ToDictionary(one => one.Key, one => map.Text(one.Key) ?? "")),
                _ => null,
            };
            if (reserved.Contains(key))
                problems.Add(new Problem(place, $"'{key}' cannot be set under {Key}", "use Compose's own setting for it"));
            else if (setting is null)
                problems.Add(new Problem(place, $"'{key}' is nested too deeply", "write it as the command line takes it"));
            else if (value is not TextNode { IsNothing: true })
                settings.Add(setting with { Place = place });
        }
        return settings;
    }

    public static IReadOnlyList<MapEntry> Entries(FileNode? node, List<Problem> problems)
    {
        if (node is not (null or MapNode or TextNode { IsNothing: true }))
            problems.Add(new Problem(node.Place, $"the settings under {Key} must be a mapping", "write them as 'key: value'"));
        return (node as MapNode)?.Entries ?? [];
    }

    /// <summary>The converted settings, of which the given ones replace those with the same key.</summary>
    public static List<Setting> Over(IEnumerable<Setting?> converted, IReadOnlyList<Setting> given) =>
        [.. converted.OfType<Setting>().ExceptBy(given.Select(setting => setting.Key), setting => setting.Key), .. given];
}
