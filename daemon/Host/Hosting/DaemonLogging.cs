using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Logging.Console;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Hosting;

/// <summary>The daemon's log on standard output: a line for each entry, as text or JSON, with a priority for journald.</summary>
internal static class DaemonLogging
{
    private const string TimestampFormat = "yyyy-MM-ddTHH:mm:ss.fffZ";

    public static ILoggerFactory Create(DaemonOptions options) => LoggerFactory.Create(logging =>
    {
        // Level and format are read for each entry, so they follow a reload.
        logging.AddFilter(level => level >= options.LogLevel).AddFilter("Microsoft", LogLevel.Warning)
            // The daemon reports a listener that cannot start itself, with a remedy.
            .AddFilter("Microsoft.Extensions.Hosting", LogLevel.None)
            // Kestrel logs a failed TLS handshake at debug level, and nowhere else.
            .AddFilter("Microsoft.AspNetCore.Server.Kestrel.Https", level => level >= options.LogLevel);
        ConsoleFormatter formatter = new ConfiguredFormatter(options);
        if (JournalStream.IsStandardOutput)
            formatter = new JournalFormatter(formatter);
        // The first formatter that is registered under a name is used.
        logging.Services.AddSingleton(formatter);
        logging.AddConsole(console => console.FormatterName = formatter.Name);
    });

    /// <summary>Reports on standard error why the daemon cannot run.</summary>
    public static void Fatal(string message) =>
        Console.Error.WriteLine($"{(JournalStream.IsStandardError ? Priority(LogLevel.Error) : "")}overlaynetd: {Printable.Text(message)}");

    // The built-in formatters are internal types, which only a service provider can create.
    private static ConsoleFormatter JsonFormatter() => new ServiceCollection()
        .AddLogging(logging => logging.AddJsonConsole(
            console => (console.UseUtcTimestamp, console.TimestampFormat) = (true, TimestampFormat)))
        .BuildServiceProvider().GetServices<ConsoleFormatter>().Single(formatter => formatter.Name == ConsoleFormatterNames.Json);

    // sd-daemon(3).
    private static string Priority(LogLevel level) => level switch
    {
        LogLevel.Critical => "<2>",
        LogLevel.Error => "<3>",
        LogLevel.Warning => "<4>",
        LogLevel.Information => "<6>",
        _ => "<7>",
    };

    private sealed class ConfiguredFormatter(DaemonOptions options) : ConsoleFormatter("configured")
    {
        private readonly Lazy<ConsoleFormatter> _json = new(JsonFormatter);

        public override void Write<TState>(in LogEntry<TState> logEntry, IExternalScopeProvider? scopeProvider, TextWriter textWriter)
        {
            var formatter = options.LogJson
                ? _json.Value
                : new TextLogFormatter(TimeProvider.System, TimestampFormat, alwaysShowStack: options.LogLevel <= LogLevel.Debug);
            formatter.Write(logEntry, scopeProvider, textWriter);
        }
    }

    /// <summary>Puts the priority in front of a line; journald removes it. The built-in systemd formatter would change the text and
    /// cannot write JSON.</summary>
    private sealed class JournalFormatter(ConsoleFormatter inner) : ConsoleFormatter("journal")
    {
        public override void Write<TState>(in LogEntry<TState> logEntry, IExternalScopeProvider? scopeProvider, TextWriter textWriter)
        {
            textWriter.Write(Priority(logEntry.LogLevel));
            inner.Write(logEntry, scopeProvider, textWriter);
        }
    }
}
