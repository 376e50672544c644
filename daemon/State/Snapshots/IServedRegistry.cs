namespace OverlayNet.Daemon.Registry;

/// <summary>What every request needs of a manager's registry, whatever its route.</summary>
public interface IServedRegistry
{
    /// <summary>The newest registry this manager knows.</summary>
    Snapshot Current { get; }

    /// <summary>The data centre of nodes that do not say otherwise.</summary>
    string Dc { get; }

    /// <summary>Nodes know a later state of this generation.</summary>
    bool IsRolledBack { get; }

    /// <summary>A restore or recovery on this manager has read the store, and will replace it.</summary>
    bool IsBeingReplaced { get; }

    /// <summary>Whether a node's copy has diverged.</summary>
    /// <param name="nodeId">Null: that of any node, or any manager's store.</param>
    bool HasDiverged(string? nodeId = null);

    /// <summary>The last revision that this manager has seen, including those that only renew a lease.</summary>
    long SeenRevision { get; }

    bool WasNodeRemoved(string nodeId);

    /// <summary>Waits until <see cref="Current"/> has everything that any manager has acknowledged.</summary>
    /// <returns>False: the managers have no quorum.</returns>
    Task<bool> ConfirmAsync(CancellationToken cancel);
}
