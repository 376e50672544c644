using System.Globalization;
using System.Text.Json;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Logging.Console;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Hosting;

/// <summary>Writes <c>TIME level: component[event] message</c> on one line. The built-in formatter would show class names.</summary>
internal sealed class TextLogFormatter(TimeProvider time, string timestampFormat, bool alwaysShowStack) : ConsoleFormatter("text")
{
    public override void Write<TState>(in LogEntry<TState> logEntry, IExternalScopeProvider? scopeProvider, TextWriter textWriter)
    {
        var message = logEntry.Formatter(logEntry.State, logEntry.Exception);
        if (logEntry.Exception is { } error)
            message += error.IsBug() || alwaysShowStack ? $": {error.Reason()} (stack trace: {error})" : $": {error.Reason()}";
        // Messages quote what clients sent, which must not start a new entry or reach a terminal as an escape sequence.
        var line = Printable.Line(message);
        var now = time.GetUtcNow().ToString(timestampFormat, CultureInfo.InvariantCulture);
        textWriter.WriteLine($"{now} {Level(logEntry.LogLevel)}: {Component(logEntry.Category)}[{logEntry.EventId.Id}] {line}");
    }

    /// <summary>The folder of the class that logs: <c>OverlayNet.Daemon.FloatingVips.VipNotifier</c> is <c>floating-vips</c>.</summary>
    private static string Component(string category) => category.Split('.') switch
    {
        ["OverlayNet", "Daemon", "Hosting", ..] => "daemon",
        ["OverlayNet", "Daemon", var folder, ..] => JsonNamingPolicy.KebabCaseLower.ConvertName(folder),
        ["OverlayNet", var project, ..] => project.ToLowerInvariant(),
        _ => "http",
    };

    private static string Level(LogLevel level) => level switch
    {
        LogLevel.Critical => "crit",
        LogLevel.Error => "fail",
        LogLevel.Warning => "warn",
        LogLevel.Information => "info",
        LogLevel.Debug => "dbug",
        _ => "trce",
    };
}
