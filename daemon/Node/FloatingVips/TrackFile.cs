using System.Globalization;
using System.Text.RegularExpressions;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>Reads the number of a <c>file:</c> track.</summary>
internal static partial class TrackFile
{
    private const int MaxLength = 32, MaxLengthWithText = 4096;

    // A writer truncates the file first.
    private static readonly TimeSpan EmptyAfter = TimeSpan.FromSeconds(1);

    /// <param name="fallback">The track's default. With one, the file is read as keepalived reads it.</param>
    /// <returns>Null: the file says nothing, and the last result stays.</returns>
    public static int? Read(string path, int? fallback, TimeProvider time)
    {
        try
        {
            var file = new FileInfo(path);
            if (!file.Exists)
                return fallback;
            // A pipe, which would block, also has no length.
            if (file.Length == 0)
                return (time.GetUtcNow() - file.LastWriteTimeUtc).Duration() < EmptyAfter ? null : fallback;
            if (file.Length > (fallback is null ? MaxLength : MaxLengthWithText))
                return fallback;
            var text = File.ReadAllText(path).Trim();
            if (fallback is not null)
                return text.Length == 0 ? null : LeadingNumber(text);
            return int.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number) ? number : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>As strtol(3) with base 0: decimal, octal or hexadecimal, and 0 for other text.</summary>
    /// <returns>Null: out of range.</returns>
    private static int? LeadingNumber(string text)
    {
        var digits = Number().Match(text).Groups["digits"].Value;
        try
        {
            var value = digits.Length == 0 ? 0 : Convert.ToInt32(digits, digits is ['0', 'x' or 'X', ..] ? 16 : digits[0] == '0' ? 8 : 10);
            return value < 0 ? null : text[0] == '-' ? -value : value;
        }
        catch (OverflowException)
        {
            return null;
        }
    }

    [GeneratedRegex("^[-+]?(?<digits>0[xX][0-9a-fA-F]+|0[0-7]*|[0-9]+)")]
    private static partial Regex Number();
}
