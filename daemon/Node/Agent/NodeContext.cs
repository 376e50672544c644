using System.Security.Cryptography;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.Daemon.Agent;

/// <summary>What nearly all code of a member node needs: who the node is, what it knows of the cluster, and where its events go.</summary>
internal sealed class NodeContext(Membership membership, SnapshotFollower follower, EventLog events, TimeProvider time)
{
    /// <summary>Replaced when the node's role, name or address changes; the id stays.</summary>
    public Membership Membership { get; set; } = membership;
    public SnapshotFollower Follower => follower;
    public EventLog Events => events;
    public TimeProvider Time => time;
    public bool IsWitness => follower.Current.Nodes.GetValueOrDefault(Membership.NodeId)?.Witness == true;
}
