using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary>Waits until a container that was just started serves, or has done its work.</summary>
/// <param name="timeout">A service's own HEALTHCHECK may allow it longer.</param>
internal sealed class Readiness(ProjectNodes nodes, ContainerTraffic traffic, TimeSpan timeout)
{
    /// <summary>An application may crash a few times while its database starts.</summary>
    private const int MaxRestarts = 5;
    private const string LogLines = "10";
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(700);

    /// <summary>A container without a HEALTHCHECK must run this long, so that one that crashes at once does not count.</summary>
    private static readonly TimeSpan MinRun = TimeSpan.FromSeconds(3);

    /// <exception cref="CommandFailure">It has failed, or is not ready in time. The message ends with its log.</exception>
    public async Task WaitAsync(ProjectService service, Container container, CancellationToken cancellation)
    {
        var (docker, time) = (nodes[container.Node], TimeProvider.System);
        var limit = service.Config.Monitor + (service.Config.HealthTime > timeout ? service.Config.HealthTime : timeout);
        var (begun, restarts) = (time.GetTimestamp(), (int?)null);
        for (var steadySince = begun; ; await Task.Delay(PollInterval, cancellation))
        {
            if (await docker.InspectAsync("container", [container.Id], cancellation) is not [var inspection])
                throw new CommandFailure(ExitCodes.Failed, $"{container} was removed");
            var now = Container.Of(container.Node, inspection);
            if (now.HasFinished && service.MayFinish)
                return;
            steadySince = now.Status == "running" && now.RestartCount == (restarts ?? now.RestartCount) ? steadySince : time.GetTimestamp();
            restarts = now.RestartCount;
            var steady = time.GetElapsedTime(steadySince);
            var isUp = now.Status == "running" && steady >= service.Config.Monitor
                && (now.Health is null ? steady >= MinRun : now.Health == "healthy");
            if (isUp && !service.Workload.IsJob && await traffic.IsServingAsync(container, service.Networks, cancellation))
                return;
            // A migration may take any time.
            var problem = ProblemOf(now, container.RestartCount) ?? (service.Workload.IsJob || time.GetElapsedTime(begun) < limit ? null
                : $"{(isUp ? "opens no port, or fails its service's check," : "is not healthy")} after {Durations.Format(limit)}");
            if (problem is not null)
                throw new CommandFailure(ExitCodes.Failed, $"{container} {problem}{await LogAsync(docker, container, cancellation)}");
        }
    }

    /// <returns>Null: it is well, or may still become so.</returns>
    public static string? ProblemOf(Container container, int earlierRestarts) =>
        !container.IsRunning ? $"has exited with code {Text.Number(container.ExitCode)}"
        : container.Status == "restarting" ? container.RestartCount - earlierRestarts >= MaxRestarts ? "keeps restarting" : null
        : container.Health == "unhealthy" ? "fails its health check"
        : null;

    private static async Task<string> LogAsync(DockerCli docker, Container container, CancellationToken cancellation) =>
        await docker.TryRunAsync(["logs", "--tail", LogLines, container.Id], cancellation) is { ExitCode: 0 } log
        && (log.Output + log.Error).Split('\n', StringSplitOptions.RemoveEmptyEntries) is [_, ..] lines
            ? $". Its log ends with:{string.Concat(lines.Select(line => $"\n  {line}"))}"
            : "";
}
