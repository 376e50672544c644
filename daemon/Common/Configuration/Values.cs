using System.Globalization;

namespace OverlayNet.Daemon.Configuration;

/// <summary>Values in the spellings that people know from other programs' configuration.</summary>
internal static class Values
{
    /// <summary>The words that log lines have, and those of syslog and other loggers.</summary>
    private static readonly Dictionary<string, LogLevel> Levels = new(StringComparer.OrdinalIgnoreCase)
    {
        ["trace"] = LogLevel.Trace,
        ["debug"] = LogLevel.Debug,
        ["information"] = LogLevel.Information,
        ["info"] = LogLevel.Information,
        ["notice"] = LogLevel.Information,
        ["warning"] = LogLevel.Warning,
        ["warn"] = LogLevel.Warning,
        ["error"] = LogLevel.Error,
        ["err"] = LogLevel.Error,
        ["critical"] = LogLevel.Critical,
        ["crit"] = LogLevel.Critical,
        ["fatal"] = LogLevel.Critical,
        ["none"] = LogLevel.None,
        ["off"] = LogLevel.None,
    };

    public static LogLevel Level(string value) => Levels.TryGetValue(value, out var level)
        ? level
        : throw new FormatException("use trace, debug, info, warn, error, critical or none");

    /// <summary>Bytes, or a number with its unit: <c>512M</c>, <c>4GiB</c>; units are powers of 1024.</summary>
    public static long Bytes(string value, long min, long max)
    {
        var (number, unit) = Split(value);
        var scale = unit.ToUpperInvariant() switch
        {
            "" or "B" => 1,
            "K" or "KB" or "KIB" => 1L << 10,
            "M" or "MB" or "MIB" => 1L << 20,
            "G" or "GB" or "GIB" => 1L << 30,
            _ => double.NaN
        };
        var bytes = number * scale;
        return bytes >= min && bytes <= max
            ? (long)bytes
            : throw new FormatException(
                string.Create(CultureInfo.InvariantCulture, $"give bytes from {min} to {max}, or a size such as 512M or 4G"));
    }

    /// <returns>Not a number where there is none in front.</returns>
    private static (double Number, string Unit) Split(string value)
    {
        var text = value.Trim();
        var end = 0;
        while (end < text.Length && (char.IsAsciiDigit(text[end]) || text[end] == '.'))
            end++;
        return double.TryParse(text[..end], NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out var number)
            ? (number, text[end..].Trim())
            : (double.NaN, "");
    }
}
