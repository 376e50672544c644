using System.Globalization;

namespace OverlayNet.Tools.Files;

/// <summary>Where something stands in a file that a person wrote; line and column from 1.</summary>
internal sealed record Place(string File, int Line, int Column)
{
    /// <summary>As compilers write it, so that editors jump there.</summary>
    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{File}:{Line}:{Column}");
}

/// <summary>What is wrong in a file, where, and what to write instead.</summary>
internal sealed record Problem(Place Place, string Message, string Remedy)
{
    public override string ToString() => $"{Place}: {Message}; {Remedy}";
}

/// <summary>A part of a structured file, whichever language it is written in.</summary>
internal abstract record FileNode(Place Place)
{
    /// <summary>The node's YAML tag, such as <c>!reset</c>; null: it has none.</summary>
    public string? Tag { get; init; }
}

/// <param name="IsQuoted">So that <c>"null"</c> is a word and <c>null</c> is nothing.</param>
internal sealed record TextNode(Place Place, string Text, bool IsQuoted = false) : FileNode(Place)
{
    public bool IsNothing => !IsQuoted && Text is "" or "~" or "null" or "Null" or "NULL";
}

internal sealed record ListNode(Place Place, IReadOnlyList<FileNode> Items) : FileNode(Place);

/// <summary>Entries in their order; a key may occur again.</summary>
internal sealed record MapNode(Place Place, IReadOnlyList<MapEntry> Entries) : FileNode(Place)
{
    /// <summary>The last value of a key, as in JSON; null: there is none, or it is nothing.</summary>
    public FileNode? this[string key] =>
        Entries.LastOrDefault(entry => entry.Key == key)?.Value is { } value and not TextNode { IsNothing: true } ? value : null;

    public string? Text(string key) => (this[key] as TextNode)?.Text;

    public MapNode? Map(string key) => this[key] as MapNode;

    /// <summary>The items of a list, or the one thing that stands in its place.</summary>
    public IReadOnlyList<FileNode> List(string key) => this[key] switch { null => [], ListNode list => list.Items, var single => [single] };
}

internal sealed record MapEntry(Place Place, string Key, FileNode Value);
