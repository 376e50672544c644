namespace OverlayNet.Contracts;

/// <summary>Reads booleans in flags, files, settings and query parameters: the spellings of YAML 1.1 and of Go, in any case.</summary>
public static class Booleans
{
    /// <returns>Null: an unknown word, which the caller must refuse.</returns>
    public static bool? Parse(string? text) => text?.Trim().ToLowerInvariant() switch
    {
        "true" or "t" or "yes" or "y" or "on" or "1" => true,
        "false" or "f" or "no" or "n" or "off" or "0" => false,
        _ => null,
    };

    public static string Format(bool value) => value ? "true" : "false";
}
