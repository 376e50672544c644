using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Sync;

/// <summary>A node's read-only view of the registry, and of its connection to the managers.</summary>
public interface IClusterView
{
    string NodeId { get; }

    /// <summary>The newest registry this node knows, with its own uncommitted changes.</summary>
    Snapshot Current { get; }

    /// <summary>The newest registry as the managers have it.</summary>
    Snapshot Committed { get; }

    /// <summary>False until a snapshot was read from the file or a manager: then nothing is known, and nothing is not empty.</summary>
    bool Synced { get; }

    /// <summary>Time since the last message from a manager; null: there was none.</summary>
    TimeSpan? SinceContact { get; }

    /// <summary>A manager's watch stream is open and has spoken lately.</summary>
    bool IsFollowing { get; }

    /// <summary>The manager that is followed, or was last, has no majority: what is known may be behind.</summary>
    bool Stale { get; }

    /// <summary>Completes at the next change.</summary>
    Task Changed { get; }

    /// <summary>Completes once <see cref="Current"/> is at least that new, or of another incarnation.</summary>
    Task WaitForAsync(long revision, CancellationToken cancellation);
}
