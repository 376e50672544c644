using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Registry;

public sealed record ClusterRegistryOptions
{
    public TimeProvider Time { get; init; } = TimeProvider.System;
    public ILogger Logger { get; init; } = NullLogger.Instance;

    /// <summary>Where changes are recorded for people; null: nowhere.</summary>
    public EventLog? Events { get; init; }

    /// <summary>How long a freed address is not given out again, unless nothing else is left.</summary>
    public TimeSpan Quarantine { get; init; } = TimeSpan.FromSeconds(60);

    /// <summary>Silence after which a node is <see cref="NodeState.Unmanaged"/>.</summary>
    public TimeSpan NodeTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>Revisions kept for watchers that come back; who is further behind gets a snapshot.</summary>
    public int FeedRevisions { get; init; } = 4096;

    /// <summary>Other programs' writes count in the store's revisions.</summary>
    public bool IsStoreShared { get; init; }

    /// <summary>Whether a node has shown that this incarnation has lost changes, and the repair has not begun yet.</summary>
    public Func<long, bool> IsRolledBack { get; init; } = _ => false;

    /// <inheritdoc cref="IServedRegistry.IsBeingReplaced"/>
    public Func<bool> IsBeingReplaced { get; init; } = () => false;

    /// <summary>Whether another manager is known to have a newer incarnation in another store, which will replace this one.</summary>
    public Func<bool> IsSuperseded { get; init; } = () => false;

    /// <summary>Whether a node, given by its id, is this manager or another that is running.</summary>
    public Func<string, bool> IsRunningManager { get; init; } = _ => false;
}
