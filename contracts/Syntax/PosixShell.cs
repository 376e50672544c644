namespace OverlayNet.Contracts;

public static class PosixShell
{
    /// <summary>The text as one word that a shell does not interpret.</summary>
    public static string Quote(string text) => $"'{text.Replace("'", "'\\''", StringComparison.Ordinal)}'";
}
