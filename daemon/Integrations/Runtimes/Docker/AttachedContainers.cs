using System.Text.RegularExpressions;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Recognises a container that <c>overlaynet attach --pid</c> attaches, so that its state counts too.</summary>
/// <param name="idLabel">The runtime's label for a container's id.</param>
internal sealed partial class AttachedContainers(DockerApi api, string idLabel, TimeProvider time)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    /// <returns>The request's labels, with the container's id and state; null: the process is in no container of this runtime.</returns>
    public async Task<Dictionary<string, string>?> LabelsAsync(AttachRequest request)
    {
        using var timeout = new CancellationTokenSource(Timeout, time);
        try
        {
            if (!api.Exists || request.Netns.Split('/') is not ["", "proc", var pid, "ns", "net"] || ContainerOf(pid) is not { } id
                || id == ContainerOf("self") || await api.ContainerAsync(id, timeout.Token) is not { } container)
                return null;
            var state = ContainerLifecycle.StateOf(container, new Dictionary<int, DateTimeOffset>(), null, time.GetUtcNow());
            var labels = RuntimeStates.With(request.Labels, state);
            labels[idLabel] = id;
            return labels;
        }
        catch (Exception e) when (e is DockerException or IOException or OperationCanceledException)
        {
            // As for any other process, only the service's own check applies.
            return null;
        }
    }

    private static string? ContainerOf(string pid) =>
        ContainerId().Matches(File.ReadAllText($"/proc/{pid}/cgroup")).LastOrDefault()?.Value;

    // Docker and podman name a container's cgroup after its id.
    [GeneratedRegex("[0-9a-f]{64}")]
    private static partial Regex ContainerId();
}
