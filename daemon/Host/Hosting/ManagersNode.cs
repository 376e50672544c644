using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.Daemon.Hosting;

/// <summary>Connects the manager's store to the node's code, which it does not reference.</summary>
internal sealed class ManagersNode(SnapshotFollower follower, RegistryClient client) : IManagersNode
{
    public Snapshot Current => follower.Current;

    public Snapshot Committed => follower.Committed;

    public Task<StoreJoinResponse> JoinStoreAsync(StoreJoinRequest request, HttpClient http, Func<long?> generation,
        CancellationToken cancel) => client.Over(http, generation).JoinStoreAsync(request, cancel);
}
