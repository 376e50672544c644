using Microsoft.Extensions.Logging;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation.Daemons;

/// <summary>Prints a daemon's log with the simulated time.</summary>
internal sealed class TraceLog(VirtualClock clock, string node) : ILoggerFactory, ILogger
{
    public ILogger CreateLogger(string categoryName) => this;

    public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Information;

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?,
        string> formatter) =>
        Console.WriteLine($"{clock.Elapsed.TotalSeconds,7:0.0}     {node}: {formatter(state, exception)}{exception}");

    public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    public void Dispose()
    {
        // The console stays open.
    }
}
