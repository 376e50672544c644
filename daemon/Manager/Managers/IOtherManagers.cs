using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Managers;

/// <summary>What a manager's store needs of the other managers.</summary>
internal interface IOtherManagers
{
    /// <summary>The API addresses of the managers, as far as this node knows them.</summary>
    IEnumerable<Uri> Addresses { get; }

    /// <summary>Another manager serves this registry, or a newer one, with a majority.</summary>
    bool Serve { get; }

    /// <summary>The latest generation that a manager serves from another store than this manager's; 0: none is known.</summary>
    long NewestElsewhere { get; }

    /// <inheritdoc cref="Registry.ClusterRegistryOptions.IsSuperseded"/>
    bool IsSuperseded { get; }

    /// <inheritdoc cref="StoreFacts.OthersCanJudge"/>
    bool CanJudge { get; }

    /// <summary>Asks them for a place in their store.</summary>
    Task<StoreJoinResponse> JoinAsync(StoreJoinRequest request, CancellationToken cancel);
}
