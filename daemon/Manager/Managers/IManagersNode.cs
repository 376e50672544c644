using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Managers;

/// <summary>What a manager's store needs of the node that it runs on.</summary>
internal interface IManagersNode
{
    /// <summary>The node's copy of the registry, with its uncommitted changes.</summary>
    Snapshot Current { get; }

    /// <summary>The same without them.</summary>
    Snapshot Committed { get; }

    /// <summary>Asks the other managers for a place in their store.</summary>
    /// <param name="http">Has only connections with the manager's certificate.</param>
    /// <param name="generation">Gives a generation that is new enough although this node's copy may have a later one.</param>
    Task<StoreJoinResponse> JoinStoreAsync(StoreJoinRequest request, HttpClient http, Func<long?> generation, CancellationToken cancel);
}
