using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.UnitTests.Daemon.Agent;

/// <summary>The classes that write a node's endpoints, connected as the agent does and resumed from a state directory.</summary>
internal sealed class EndpointParts
{
    /// <param name="hasHeartbeats">Whether a manager answers the node's heartbeats right now.</param>
    public EndpointParts(string nodeId, string state, RegistryClient client, SnapshotFollower follower, Func<bool> hasHeartbeats,
        TimeProvider time)
    {
        var contact = new ManagerContact(
            () => hasHeartbeats() ? time.GetTimestamp() : 0, () => !hasHeartbeats(), TimeSpan.FromSeconds(1), time);
        Journal = new EndpointJournal(new JournalFiles(state, time), follower, time);
        Journal.Resume();
        var remotes = new RemoteReadiness(client, follower, contact, new(() => [], _ => throw new NotSupportedException(), time),
            NullLogger<RemoteReadiness>.Instance);
        Committer = new(nodeId, Journal, client, follower, contact, remotes,
            (_, _, _, _, _) => { }, time, NullLogger<JournalCommitter>.Instance);
        Reserve = new(nodeId, state, Journal, client, follower, contact, time);
        Reserve.Resume();
        Writer = new(nodeId, client, follower, contact, Journal, Committer, Reserve, (_, _, _, _, _) => { }, time,
            NullLogger<EndpointWriter>.Instance);
    }

    public EndpointJournal Journal { get; }
    public JournalCommitter Committer { get; }
    public AddressReserve Reserve { get; }
    public EndpointWriter Writer { get; }
}
