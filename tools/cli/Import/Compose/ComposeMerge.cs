using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Compose's rules for merging one definition into another (https://docs.docker.com/reference/compose-file/merge/).</summary>
internal static class ComposeMerge
{
    public const string Reset = "!reset", Override = "!override";

    /// <summary>The tags of <paramref name="over"/> stay, because they also apply to the earlier files that the result is merged
    /// into.</summary>
    public static MapNode Merge(MapNode under, MapNode over) => (MapNode)Merge(Resolved(under), over, "");

    /// <summary>Without tags, and without what <c>!reset</c> removes.</summary>
    public static MapNode Resolved(MapNode map) => (MapNode)Resolve(map);

    private static FileNode Resolve(FileNode node) => node switch
    {
        MapNode map => new MapNode(map.Place,
            [.. map.Entries.Where(entry => entry.Value.Tag != Reset).Select(entry => entry with { Value = Resolve(entry.Value) })]),
        ListNode list => new ListNode(list.Place, [.. list.Items.Where(item => item.Tag != Reset).Select(Resolve)]),
        _ => node with { Tag = null },
    };

    private static FileNode Merge(FileNode under, FileNode over, string key) => (under, over) switch
    {
        (_, { Tag: Reset or Override }) => over,
        (MapNode a, MapNode b) => b with
        {
            Entries =
            [
                .. a.Entries.Select(entry => b.Entries.FirstOrDefault(other => other.Key == entry.Key) is { } later
                    ? later with { Value = Merge(entry.Value, later.Value, entry.Key, isLabel: key == "labels") }
                    : entry),
                .. b.Entries.ExceptBy(a.Entries.Select(entry => entry.Key), entry => entry.Key),
            ],
        },
        (ListNode a, ListNode b) when key == "config" => b with { Items = [.. b.Items.Select(pool => MergePool(a, pool))] },
        (ListNode a, ListNode b) => b with { Items = [.. a.Items, .. b.Items] },
        _ => over,
    };

    // A null leaves a setting as it is, but a label without a value is an empty label.
    private static FileNode Merge(FileNode under, FileNode over, string key, bool isLabel) =>
        !isLabel && over is TextNode { IsNothing: true, Tag: not (Reset or Override) } ? under : Merge(under, over, key);

    /// <summary>Later IPAM pools replace the earlier ones, and inherit the settings of one with the same subnet.</summary>
    private static FileNode MergePool(ListNode earlier, FileNode pool) =>
        earlier.Items.OfType<MapNode>().FirstOrDefault(other => other.Text("subnet") == (pool as MapNode)?.Text("subnet")) is { } same
            ? Merge(same, pool, "")
            : pool;
}
