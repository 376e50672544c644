using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>When an endpoint gets traffic although its runtime's API has not confirmed that the container is ready. Pure.</summary>
internal static class ApiOutagePolicy
{
    /// <summary>For a new container, if connections to the API fail.</summary>
    private static readonly TimeSpan AfterFailures = TimeSpan.FromSeconds(5);

    /// <summary>For a new container, if the API does not answer. dockerd restarts all its containers before it answers.</summary>
    private static readonly TimeSpan AfterNoAnswer = TimeSpan.FromMinutes(2);

    /// <summary>How long the last report about a container counts without a connection.</summary>
    public static readonly TimeSpan ReportLifetime = TimeSpan.FromMinutes(5);

    /// <summary>Whether the endpoint waits for the first inspection of its container.</summary>
    public static bool AwaitsInspection(Endpoint endpoint) => RuntimeStates.Of(endpoint) == RuntimeState.Starting
        && !endpoint.Labels.ContainsKey(RuntimeLabels.DockerContainer) && !endpoint.Labels.ContainsKey(RuntimeLabels.PodmanContainer);

    /// <param name="waited">How long the endpoint has awaited its inspection.</param>
    /// <param name="sinceFailure">Time since a connection to the API last failed; null: none has.</param>
    public static bool StopsWaiting(bool socketExists, TimeSpan waited, TimeSpan? sinceFailure) =>
        !socketExists || waited >= AfterNoAnswer || waited - sinceFailure >= AfterFailures;
}
