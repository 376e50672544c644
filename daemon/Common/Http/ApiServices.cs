using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Http;

/// <summary>What every request is answered from.</summary>
/// <param name="Registry">Null on a worker, which answers reads only.</param>
public record ApiServices(IServedRegistry? Registry)
{
    /// <summary>Where reads come from on a node without a registry of its own.</summary>
    public Func<Snapshot>? ReadFrom { get; init; }

    /// <summary>The newest registry this node knows.</summary>
    public Snapshot Current => Registry?.Current ?? ReadFrom?.Invoke() ?? Snapshot.Empty;

    /// <summary>On a manager whose registry is not up: what hinders. Null: it is up, or this node is a worker.</summary>
    public Func<string>? Starting { get; init; }

    /// <summary>Whether what <see cref="ReadFrom"/> gives may be behind.</summary>
    public Func<bool>? CopyIsStale { get; init; }

    /// <summary>Where writes, and whatever is refused to somebody, are recorded; null: nowhere.</summary>
    public EventLog? Audit { get; init; }
    public TimeProvider Time { get; init; } = TimeProvider.System;
    public ILogger Logger { get; init; } = NullLogger.Instance;

    /// <summary>Null on a worker.</summary>
    internal Action<LostNode>? NoticeLostNode { get; init; }

    /// <summary>Has a peer answer a request; null where there is no registry.</summary>
    internal Func<ApiCall, string, Task>? PassToPeer { get; init; }

    /// <summary>Completes when a peer may make a change, or throws; null where there is no registry.</summary>
    internal Func<Peer, CancellationToken, Task>? AdmitPeerChange { get; init; }
}
