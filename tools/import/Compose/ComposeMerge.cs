using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Compose's rules for merging one definition into another (https://docs.docker.com/reference/compose-file/merge/).</summary>
internal static class ComposeMerge
{
    public const string Reset = "!reset", Override = "!override";
    private const int MaxInSequence = 16;

    /// <summary>The tags of <paramref name="over"/> stay, because they also apply to the earlier files that the result is merged
    /// into.</summary>
    public static MapNode Merge(MapNode under, MapNode over) => (MapNode)Merge(Resolved(under), over, "");

    /// <summary>Merges each document into those before it. The result has no tags.</summary>
    public static MapNode MergeAll(Place place, IEnumerable<MapNode> documents, InputBudget budget)
    {
        List<MapNode> run = [new MapNode(place, [])];
        foreach (var document in documents)
        {
            if (!HasTags(document))
            {
                run.Add(document);
                continue;
            }
            // A tag applies to everything before it.
            var earlier = MergeUntagged(run);
            budget.Repeat(document.Place, earlier);
            run = [Resolved(Merge(earlier, document))];
        }
        return MergeUntagged(run);
    }

    /// <summary>By halves, because each merge copies the list of all services so far.</summary>
    private static MapNode MergeUntagged(List<MapNode> documents) => documents.Count <= MaxInSequence
        ? documents.Aggregate((under, over) => (MapNode)Merge(under, over, ""))
        : (MapNode)Merge(MergeUntagged(documents[..(documents.Count / 2)]), MergeUntagged(documents[(documents.Count / 2)..]), "");

    private static bool HasTags(FileNode node) => node.Tag is Reset or Override
        || (node as MapNode)?.Entries.Any(entry => HasTags(entry.Value)) == true || (node as ListNode)?.Items.Any(HasTags) == true;

    /// <summary>Without tags, and without what <c>!reset</c> removes.</summary>
    private static MapNode Resolved(MapNode map) => HasTags(map) ? (MapNode)Resolve(map) : map;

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
                .. a.Entries.Select(entry => b.Find(entry.Key) is { } later
                    ? later with { Value = Merge(entry.Value, later.Value, entry.Key, isLabel: key == "labels") }
                    : entry),
                .. b.Entries.ExceptBy(a.Entries.Select(entry => entry.Key), entry => entry.Key),
            ],
        },
        (ListNode a, ListNode b) when key == "config" => b with { Items = MergePools(a, b) },
        (ListNode a, ListNode b) => b with { Items = [.. a.Items, .. b.Items] },
        _ => over,
    };

    // A null leaves a setting as it is, but a label without a value is an empty label.
    private static FileNode Merge(FileNode under, FileNode over, string key, bool isLabel) =>
        !isLabel && over is TextNode { IsNothing: true, Tag: not (Reset or Override) } ? under : Merge(under, over, key);

    /// <summary>Later IPAM pools replace the earlier ones, and inherit the settings of one with the same subnet.</summary>
    private static List<FileNode> MergePools(ListNode earlier, ListNode later)
    {
        var bySubnet = earlier.Items.OfType<MapNode>().ToLookup(pool => pool.Text("subnet"));
        return [.. later.Items.Select(
            pool => bySubnet[(pool as MapNode)?.Text("subnet")].FirstOrDefault() is { } same ? Merge(same, pool, "") : pool)];
    }
}
