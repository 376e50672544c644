using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Health;

/// <summary>Reports health decisions in the log, the events and the metrics, each once. Not thread-safe.</summary>
internal sealed class HealthEvents(EventLog? events, ILoggerFactory loggers)
{
    // Released: it is the field Category of JSON logs.
    private readonly ILogger _logger = loggers.CreateLogger("OverlayNet.Daemon.Health.HealthDesk");
    private readonly HashSet<string> _panics = [];
    private Snapshot? _panicsOf;

    public void Changed(Snapshot snapshot, HealthChange change)
    {
        HealthMetrics.Transitions.Add(1, new KeyValuePair<string, object?>("state", change.To.ToString().ToLowerInvariant()));
        if (change.Ejected)
            HealthMetrics.Ejections.Add(1);
        if (change.To != change.From)
            HealthLog.Changed(_logger, change.EndpointId, snapshot.FindBackend(change.EndpointId)?.Name ?? "", change.From, change.To,
                change.Reason.Length > 0 ? change.Reason : "no fault reported");
    }

    public void UpdateFailed(Exception error) => HealthLog.UpdateFailed(_logger, error.Reason());

    public void UpdateHeld(HealthInput input, Dictionary<string, string> before, Dictionary<string, string> held)
    {
        var snapshot = input.Snapshot;
        foreach (var (backend, reason) in Only(held, before))
        {
            HealthMetrics.Held.Add(1);
            HealthLog.Held(_logger, backend.Id, backend.Name, reason);
            events?.Append("endpoint", "held", backend.Name, reason, snapshot.Revision);
        }
        foreach (var (backend, _) in Only(before, held))
            events?.Append("endpoint", "released", backend.Name, "the backend is no longer kept in use despite a suspected failure",
                snapshot.Revision);

        // Every manager holds a backend, but those that get its node's reports only from another manager leave the event to that one.
        IEnumerable<(Backend, string)> Only(Dictionary<string, string> these, Dictionary<string, string> others) =>
            from one in these
            let backend = others.ContainsKey(one.Key) ? null : snapshot.FindBackend(one.Key)
            where backend is not null && !input.Reports.IsForwarded(backend.Endpoint.NodeId)
            select (backend, one.Value);
    }

    public void UpdatePanics(Snapshot snapshot)
    {
        if (ReferenceEquals(snapshot, _panicsOf))
            return;
        _panicsOf = snapshot;
        // Only a service with a failing backend can enter panic mode.
        var ids = snapshot.Ailing.Concat(snapshot.Externals).Select(backend => backend.ServiceId ?? "").Union(_panics).ToList();
        foreach (var service in ids.Select(snapshot.Services.GetValueOrDefault).OfType<Service>())
        {
            var isInPanic = snapshot.BackendsOf(service) is { InPanic: true, ActiveRemote: null };
            if (isInPanic && _panics.Add(service.Id))
            {
                HealthLog.Panic(_logger, service.Id, service.Name);
                events?.Append("service", "panic", service.Name,
                    "too few backends pass their health checks, so traffic goes to all backends, healthy or not", snapshot.Revision);
            }
            else if (!isInPanic && _panics.Remove(service.Id))
            {
                HealthLog.PanicOver(_logger, service.Id, service.Name);
                events?.Append("service", "panic-over", service.Name,
                    "enough backends pass their health checks again, so traffic goes only to healthy backends", snapshot.Revision);
            }
        }
    }
}

internal static partial class HealthLog
{
    [LoggerMessage(1, LogLevel.Warning, "endpoint {Id} ({Name}): state changed from {From} to {To}: {Reason}")]
    public static partial void Changed(ILogger logger, string id, string name, EndpointState from, EndpointState to, string reason);

    [LoggerMessage(2, LogLevel.Warning, "endpoint {Id} ({Name}): stays in use despite a suspected failure: {Why}")]
    public static partial void Held(ILogger logger, string id, string name, string why);

    [LoggerMessage(3, LogLevel.Error,
        "service {Id} ({Name}): panic mode: too few backends pass their health checks, so traffic goes to all backends")]
    public static partial void Panic(ILogger logger, string id, string name);

    [LoggerMessage(4, LogLevel.Information, "service {Id} ({Name}): panic mode ended; traffic goes only to healthy backends again")]
    public static partial void PanicOver(ILogger logger, string id, string name);

    [LoggerMessage(5, LogLevel.Warning, "cannot update the health state of backends; retrying: {Reason}")]
    public static partial void UpdateFailed(ILogger logger, string reason);
}
