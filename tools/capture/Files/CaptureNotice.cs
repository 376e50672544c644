using System.Text.RegularExpressions;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Capture.Files;

/// <summary>
/// A finding about the capture itself: something that it lacks. It is stored as the comment of a pcapng statistics block, so that it
/// reaches whoever reads the file or stream.
/// </summary>
internal static partial class CaptureNotice
{
    public const string PointLost = "capture.point-lost", Late = "capture.late", Limit = "capture.limit", Incomplete = "capture.incomplete";

    public static Finding Warning(string check, string subject, string message, string? remedy = null) =>
        new() { Severity = "warning", Check = check, Object = subject, Message = message, Remedy = remedy };

    public static Finding Info(string check, string subject, string message, string? remedy = null) =>
        Warning(check, subject, message, remedy) with { Severity = "info" };

    public static string ToComment(Finding notice) => $"{notice.Severity}: {notice.Check} {notice.Object}: {notice.Message}";

    /// <returns>Null: it is some other comment.</returns>
    public static Finding? FromComment(string? comment) => Comment().Match(comment ?? "") is { Success: true, Groups: var parts }
        ? new() { Severity = parts[1].Value, Check = parts[2].Value, Object = parts[3].Value, Message = parts[4].Value }
        : null;

    [GeneratedRegex(@"^(warning|info): (capture\.[a-z-]+) (.+?): (.+)$")]
    private static partial Regex Comment();
}
