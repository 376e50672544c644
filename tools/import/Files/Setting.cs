namespace OverlayNet.Tools.Files;

/// <summary>A setting of an object in the words of the command line: one text, a list of them, or names with texts.</summary>
/// <param name="Key">The option's name without its dashes; of one that may be given several times, the plural.</param>
internal sealed record Setting(string Key, string? One = null, IReadOnlyList<string>? Several = null,
    IReadOnlyDictionary<string, string>? Named = null)
{
    /// <summary><see cref="One"/> is a text even if it is "true".</summary>
    public bool IsText { get; init; }

    /// <summary>In one line of YAML.</summary>
    public string Text => One is "true" && !IsText ? One
        : One is not null ? YamlText.Plain(One)
        : Several is not null ? $"[{string.Join(", ", Several.Select(YamlText.Plain))}]"
        : $"{{{string.Join(", ", Named!.Select(entry => $"{YamlText.Plain(entry.Key)}: {YamlText.Plain(entry.Value)}"))}}}";
}
