using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Files;

/// <summary>A setting of an object in the words of the command line: one text, a list of them, or names with texts.</summary>
/// <param name="Key">The option's name without its dashes; of one that may be given several times, the plural.</param>
internal sealed record Setting(string Key, string? One = null, IReadOnlyList<string>? Several = null,
    IReadOnlyDictionary<string, string>? Named = null)
{
    /// <summary><see cref="One"/> is a text even if it is "true".</summary>
    public bool IsText { get; init; }

    /// <summary>Where a user has written it; null: it is derived.</summary>
    public Place? Place { get; init; }

    public MapEntry ToEntry(Place place)
    {
        TextNode Node(string text) => new(place, text, IsQuoted: true);
        return new(place, Key, One is not null ? Node(One)
            : Several is not null ? new ListNode(place, [.. Several.Select(Node)])
            : new MapNode(place, [.. Named!.Select(entry => new MapEntry(place, entry.Key, Node(entry.Value)))]));
    }

    /// <summary>In one line of YAML.</summary>
    public string Text => One is "true" && !IsText ? One
        : One is not null ? YamlText.Plain(One)
        : Several is not null ? $"[{string.Join(", ", Several.Select(YamlText.Plain))}]"
        : $"{{{string.Join(", ", Named!.Select(entry => $"{YamlText.Plain(entry.Key)}: {YamlText.Plain(entry.Value)}"))}}}";
}
