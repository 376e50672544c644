using System.Collections.Concurrent;

namespace OverlayNet.Daemon.Agent;

/// <summary>How a container has ended. The registry cannot show this, because an endpoint goes with its container's process.</summary>
/// <param name="IsFinishedJob">It has done its work; otherwise it keeps restarting.</param>
internal sealed record ContainerExit(string Name, IReadOnlyList<string> ServiceIds, bool IsFinishedJob);

/// <summary>The runtimes' current reports of <see cref="ContainerExit"/>, for heartbeats. Thread-safe.</summary>
internal sealed class ContainerExits(TimeProvider time)
{
    /// <summary>Longer than the period at which containers are inspected. A removed container gets no last report.</summary>
    private static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(25);
    private readonly ConcurrentDictionary<string, (ContainerExit Exit, long At)> _byContainer = new();

    /// <param name="exit">Null: there is nothing to report.</param>
    public void Set(string containerId, ContainerExit? exit)
    {
        if (exit is null)
            _byContainer.TryRemove(containerId, out _);
        else
            _byContainer[containerId] = (exit, time.GetTimestamp());
    }

    public List<ContainerExit> Read()
    {
        foreach (var entry in _byContainer.Where(entry => time.GetElapsedTime(entry.Value.At) > Lifetime))
            _byContainer.TryRemove(entry);
        return [.. _byContainer.Select(entry => entry.Value.Exit)];
    }
}
