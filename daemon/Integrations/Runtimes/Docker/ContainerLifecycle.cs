using System.Globalization;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Derives a container's <see cref="RuntimeState"/> from its inspection and the signals that it was sent. Pure.</summary>
internal static class ContainerLifecycle
{
    /// <summary>How long a server has to close its ports after a signal that may stop it.</summary>
    private static readonly TimeSpan SignalGrace = TimeSpan.FromSeconds(1.5);

    /// <summary>How long a container whose services have no ports is expected to open one.</summary>
    private static readonly TimeSpan MaxPortWait = TimeSpan.FromSeconds(10);

    /// <summary>A container that has run this long has stopped restarting.</summary>
    private static readonly TimeSpan MinStableRun = TimeSpan.FromSeconds(30);
    private const int MinRestarts = 2;
    private const int DefaultStopTimeoutSeconds = 10;

    /// <summary>Added to the container's stop timeout, because Docker does not report a longer <c>docker stop -t</c>.</summary>
    private const int StopMarginSeconds = 30;

    /// <param name="signals">When the container was last sent each signal, by number.</param>
    /// <param name="previous">The state derived before, for this run of the container; null: there is none.</param>
    /// <param name="server">Null: unknown.</param>
    public static RuntimeState StateOf(DockerContainer container, IReadOnlyDictionary<int, DateTimeOffset> signals, RuntimeState? previous,
        DateTimeOffset now, ContainerServer? server = null, bool isInPod = false) => container.State switch
        {
            { Status: "stopping" } => RuntimeState.Stopping,
            null or { Running: false } => previous is null or RuntimeState.Starting ? RuntimeState.Starting : RuntimeState.Stopping,
            { Paused: true } => RuntimeState.Paused,
            _ when IsStopping(container, signals, now, server) => RuntimeState.Stopping,
            var state when previous is null or RuntimeState.Starting && WaitsForPort(container) && server is not null
                && (server.HasPorts || now - state.StartedAt < MaxPortWait) && !server.IsListening() => RuntimeState.Starting,
            _ when container.PodMembers is { } members => StateOfPod(members, previous, now),
            var state when !isInPod && previous is RuntimeState.Running or RuntimeState.Unhealthy && HasChecksReset(state) =>
                previous.Value,
            var state => HealthOf(state, previous),
        };

    /// <summary>Without a HEALTHCHECK, only an open port shows that a deployed container can take over from the previous one.</summary>
    public static bool WaitsForPort(DockerContainer container) =>
        container.State?.Health is null && container.Config?.Labels?.ContainsKey(ComposeLabels.Deployed) == true;

    public static bool KeepsRestarting(DockerContainer container, DateTimeOffset now) =>
        container is { RestartCount: >= MinRestarts, State: { Running: true } state }
        && (state.Restarting || now - state.StartedAt < MinStableRun);

    /// <summary>A server that was told to stop also exits with 0.</summary>
    public static bool HasFinished(DockerContainer container, IReadOnlyDictionary<int, DateTimeOffset> signals) =>
        container.State is { Status: "exited", ExitCode: 0 } state && !signals.Values.Any(sent => sent >= state.StartedAt);

    private static RuntimeState StateOfPod(IReadOnlyList<DockerContainer> members, RuntimeState? previous, DateTimeOffset now)
    {
        if (members.Count == 0)
            return previous is null or RuntimeState.Starting ? RuntimeState.Starting : RuntimeState.Stopping;
        var states = members.Select(member => StateOf(member, new Dictionary<int, DateTimeOffset>(), previous, now, isInPod: true))
            .ToList();
        return ((RuntimeState[])[RuntimeState.Stopping, RuntimeState.Paused, RuntimeState.Starting, RuntimeState.Unhealthy])
            .FirstOrDefault(states.Contains, RuntimeState.Running);
    }

    private static bool IsStopping(DockerContainer container, IReadOnlyDictionary<int, DateTimeOffset> signals, DateTimeOffset now,
        ContainerServer? server)
    {
        var timeout = container.Config?.StopTimeout ?? DefaultStopTimeoutSeconds;
        return signals.Any(sent => sent.Value >= container.State!.StartedAt
            && (timeout < 0 || (now - sent.Value).TotalSeconds - StopMarginSeconds < timeout)
            && (StopSignals.Stops(sent.Key, container.Config?.StopSignal)
                || (StopSignals.MayStop(sent.Key) && (now - sent.Value < SignalGrace || server?.IsListening() != true))));
    }

    /// <summary>
    /// When dockerd restarts with live-restore, it reports 'starting' until it has a new verdict, and Docker 28 forgets earlier results. A
    /// container that has itself restarted still has the results of its previous run.
    /// </summary>
    private static bool HasChecksReset(DockerContainerState state) =>
        state.Health is { Status: "starting" } health && (health.Log ?? []).TrueForAll(result => IsOfThisRun(result.End, state));

    private static bool IsOfThisRun(string? time, DockerContainerState state) =>
        DateTimeOffset.TryParse(time, CultureInfo.InvariantCulture, out var at) && at >= state.StartedAt;

    private static RuntimeState HealthOf(DockerContainerState state, RuntimeState? previous)
    {
        if (state.Health is not { Status: "starting" or "unhealthy" } health)
            return RuntimeState.Running;
        var passes = (health.Log ?? []).Any(result => result.ExitCode == 0 && IsOfThisRun(result.End, state));
        // Docker also reports 'unhealthy' without a failed check, from a pause until the next check.
        if (passes && health is { Status: "unhealthy", FailingStreak: 0 })
            return RuntimeState.Running;
        // A container that has never passed stays starting, so that panic mode does not use it.
        return health.Status == "unhealthy" && (passes || previous is RuntimeState.Running or RuntimeState.Unhealthy)
            ? RuntimeState.Unhealthy
            : RuntimeState.Starting;
    }
}
