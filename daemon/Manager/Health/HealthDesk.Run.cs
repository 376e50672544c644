using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Health;

internal sealed partial class HealthDesk
{
    private const int FewNodes = 500, PausePerWork = 20;
    private static readonly TimeSpan Look = TimeSpan.FromMilliseconds(250), MaxPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan AfterFailure = TimeSpan.FromMilliseconds(200);

    private Snapshot? _saidOf;

    private async Task TryDecideAsync(CancellationToken stop)
    {
        try
        {
            var began = _time.GetTimestamp();
            await DecideOnceAsync();
            // An overloaded manager hears nodes late, which gives it all their backends to decide on and would overload it more.
            if (_registry.Current.Nodes.Count > FewNodes && _time.GetElapsedTime(began) * PausePerWork is var pause)
                await Task.Delay(pause < MaxPause ? pause : MaxPause, _time, stop);
        }
        catch (Exception e) when (e is RegistryException or RegistryStoreException
            || (e is OperationCanceledException && !stop.IsCancellationRequested))
        {
            // What stands is looked at again: nothing is lost by a failed attempt.
            Log.NotDecided(_logger, e.Reason());
            await Task.Delay(AfterFailure, _time, stop);
        }
    }

    /// <summary>One look at what stands; the loop does nothing else.</summary>
    internal async Task DecideOnceAsync()
    {
        var changes = Decide(_registry.Current);
        if (changes.Count > 0)
        {
            foreach (var change in await _registry.Health.ApplyAsync(changes, _loops.Stopping))
            {
                HealthMetrics.Transitions.Add(1, new KeyValuePair<string, object?>("state", change.To.ToString().ToLowerInvariant()));
                if (change.Ejected)
                    HealthMetrics.Ejections.Add(1);
                if (change.To != change.From)
                    Log.Changed(_logger, change.EndpointId, _registry.Current.FindBackend(change.EndpointId)?.Name ?? "", change.From,
                        change.To, change.Reason.Length > 0 ? change.Reason : "no fault reported");
            }
        }
        SayPanics(_registry.Current);
        await _registry.Endpoints.RemoveLostAsync(_loops.Stopping);
        foreach (var node in Confirmed(_registry.Current))
            await _registry.Heartbeats.MarkDownAsync(node.Id, _options.WithdrawAfter,
                "the node sends no heartbeat, and no other node can reach any of its endpoints", _loops.Stopping);
    }

    /// <summary>Silent nodes with endpoints, none of which anybody reaches.</summary>
    private List<Node> Confirmed(Snapshot snapshot) =>
    [
        .. snapshot.Nodes.Values.Where(node => node.State != NodeState.Down
            && _registry.Heartbeats.SinceHeard(node.Id) >= _options.WithdrawAfter
            && snapshot.EndpointsOf(node).Where(e => e.Kind == EndpointKind.Container).DefaultIfEmpty()
                .All(e => e?.State == EndpointState.Unreachable)),
    ];

    private void SayPanics(Snapshot snapshot)
    {
        if (ReferenceEquals(snapshot, _saidOf))
            return;
        _saidOf = snapshot;
        // Only a service with a server that fails can be in panic.
        var concerned = snapshot.Ailing.Concat(snapshot.Externals).Select(server => server.ServiceId ?? "").ToHashSet();
        lock (_gate)
            concerned.UnionWith(_panics);
        foreach (var service in concerned.Select(snapshot.Services.GetValueOrDefault).OfType<Service>())
        {
            var on = snapshot.BackendsOf(service) is { InPanic: true, ActiveRemote: null };
            lock (_gate)
            {
                if (on ? !_panics.Add(service.Id) : !_panics.Remove(service.Id))
                    continue;
            }
            if (on)
                Log.Panic(_logger, service.Id, service.Name);
            else
                Log.PanicOver(_logger, service.Id, service.Name);
            _events?.Append("service", on ? "panic" : "panic-over", service.Name,
                on
                    ? "too few backends pass their health checks, so traffic goes to all backends, healthy or not"
                    : "enough backends pass their health checks again, so traffic goes only to healthy backends",
                        snapshot.Revision);
        }
    }

    private static partial class Log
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
        public static partial void NotDecided(ILogger logger, string reason);
    }
}
