using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Logging.Console;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Hosting;

/// <summary>The daemon's log on standard output: a line for each entry, as text or JSON, with a priority for journald.</summary>
internal static class DaemonLogging
{
    private const string TimestampFormat = "yyyy-MM-ddTHH:mm:ss.fffZ";

    public static ILoggerFactory Create(DaemonOptions options) => LoggerFactory.Create(logging =>
    {
        logging.SetMinimumLevel(options.LogLevel).AddFilter("Microsoft", LogLevel.Warning)
            // Kestrel logs a failed TLS handshake at debug level, and nowhere else.
            .AddFilter("Microsoft.AspNetCore.Server.Kestrel.Https", options.LogLevel);
        AddFormat(logging, options.LogJson);
        if (!JournalStream.IsStandardOutput)
            return;
        logging.Services.AddSingleton<ConsoleFormatter>(new JournalFormatter(BuiltInFormatter(options.LogJson)));
        logging.AddConsole(console => console.FormatterName = JournalFormatter.FormatterName);
    });

    /// <summary>Reports on standard error why the daemon cannot run.</summary>
    public static void Fatal(string message) =>
        Console.Error.WriteLine($"{(JournalStream.IsStandardError ? Priority(LogLevel.Error) : "")}overlaynetd: {message}");

    private static void AddFormat(ILoggingBuilder logging, bool json)
    {
        if (json)
            logging.AddJsonConsole(console => (console.UseUtcTimestamp, console.TimestampFormat) = (true, TimestampFormat));
        else
            logging.AddSimpleConsole(
                console => (console.SingleLine, console.UseUtcTimestamp, console.TimestampFormat) = (true, true, TimestampFormat + " "));
    }

    // The built-in formatters are internal types, which only a service provider can create.
    private static ConsoleFormatter BuiltInFormatter(bool json) =>
        new ServiceCollection().AddLogging(logging => AddFormat(logging, json)).BuildServiceProvider().GetServices<ConsoleFormatter>()
            .Single(formatter => formatter.Name == (json ? ConsoleFormatterNames.Json : ConsoleFormatterNames.Simple));

    // sd-daemon(3).
    private static string Priority(LogLevel level) => level switch
    {
        LogLevel.Critical => "<2>",
        LogLevel.Error => "<3>",
        LogLevel.Warning => "<4>",
        LogLevel.Information => "<6>",
        _ => "<7>",
    };

    /// <summary>Puts the priority in front of a line; journald removes it. The built-in systemd formatter would change the text and
    /// cannot write JSON.</summary>
    private sealed class JournalFormatter(ConsoleFormatter inner) : ConsoleFormatter(FormatterName)
    {
        public const string FormatterName = "journal";

        public override void Write<TState>(in LogEntry<TState> logEntry, IExternalScopeProvider? scopeProvider, TextWriter textWriter)
        {
            textWriter.Write(Priority(logEntry.LogLevel));
            inner.Write(logEntry, scopeProvider, textWriter);
        }
    }
}
