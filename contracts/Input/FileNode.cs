using System.Runtime.CompilerServices;

namespace OverlayNet.Contracts.Input;

/// <summary>A part of a structured file, whichever language it is written in.</summary>
public closed record FileNode(Place Place)
{
    /// <summary>The node's YAML tag, such as <c>!reset</c>; null: it has none.</summary>
    public string? Tag { get; init; }
}

/// <param name="IsQuoted">So that <c>"null"</c> is a word and <c>null</c> is nothing.</param>
public sealed record TextNode(Place Place, string Text, bool IsQuoted = false) : FileNode(Place)
{
    public bool IsNothing => !IsQuoted && Text is "" or "~" or "null" or "Null" or "NULL";
}

public sealed record ListNode(Place Place, IReadOnlyList<FileNode> Items) : FileNode(Place);

/// <summary>Entries in their order; a key may occur again.</summary>
public sealed record MapNode(Place Place, IReadOnlyList<MapEntry> Entries) : FileNode(Place)
{
    private const int MaxScanned = 32;

    // Not a field, which 'with' would copy to a node that has other entries.
    private static readonly ConditionalWeakTable<MapNode, ILookup<string, MapEntry>> Indexes = [];

    public StringComparer Keys { get; init; } = StringComparer.Ordinal;

    /// <summary>The last value of a key, as in JSON; null: there is none, or it is nothing.</summary>
    public FileNode? this[string key] => Find(key)?.Value is { } value and not TextNode { IsNothing: true } ? value : null;

    public string? Text(string key) => (this[key] as TextNode)?.Text;

    public MapNode? Map(string key) => this[key] as MapNode;

    /// <summary>The items of a list, or the one thing that stands in its place.</summary>
    public IReadOnlyList<FileNode> List(string key) => this[key] switch { null => [], ListNode list => list.Items, var single => [single] };

    /// <summary>The last entry with a key, even if its value is nothing.</summary>
    public MapEntry? Find(string key)
    {
        if (Entries.Count > MaxScanned)
            return Indexes.GetValue(this, map => map.Entries.ToLookup(entry => entry.Key, map.Keys))[key].LastOrDefault();
        for (var at = Entries.Count - 1; at >= 0; at--)
        {
            if (Keys.Equals(Entries[at].Key, key))
                return Entries[at];
        }
        return null;
    }
}

public sealed record MapEntry(Place Place, string Key, FileNode Value);
