namespace OverlayNet.Contracts;

/// <summary>Keeps the control characters (C0, DEL and C1) in text from users and other programs away from terminals.</summary>
public static class Printable
{
    /// <summary>For a log entry or a table cell, which must not start a new line either: each becomes a space.</summary>
    public static string Line(string text) =>
        text.Any(char.IsControl) ? string.Concat(text.Select(character => char.IsControl(character) ? ' ' : character)) : text;

    /// <summary>Keeps line feeds and tabs. The others are escaped as in JSON, so that JSON output keeps its meaning.</summary>
    public static string Text(string text) => text.Any(IsUnsafe)
        ? string.Concat(text.Select(character => IsUnsafe(character) ? $"\\u{(int)character:x4}" : character.ToString()))
        : text;

    private static bool IsUnsafe(char character) => char.IsControl(character) && character is not ('\n' or '\t');
}
