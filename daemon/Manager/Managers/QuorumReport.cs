using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Managers;

/// <summary>What <c>node ls --managers</c> shows: each manager's state, and whether they have a majority.</summary>
internal static class QuorumReport
{
    /// <param name="members">Of etcd.</param>
    /// <param name="isEmbedded">This manager uses no etcd.</param>
    public static ManagersReport Of(Snapshot snapshot, ManagerReport self, string nodeName, ManagerPeers peers,
        IReadOnlyList<MemberState> members, bool isEmbedded)
    {
        var leader = members.FirstOrDefault(
            m => m.Status is { } s && s.Leader == s.Header.MemberId
                && members.Count(o => o.Reachable && o.Status!.Leader == s.Leader) * 2 > members.Count(o => o.Votes))?.Member.ID ?? 0;
        // In a minority no member knows a leader, and the operator needs to see which ones still answer.
        var isMinority = members.Count(m => m is { Votes: true, Status: not null }) * 2 <= members.Count(m => m.Votes);
        bool Answers(MemberState member) => isMinority ? member.Status is not null : member.Reachable;
        var managers = snapshot.Managers.Select(node =>
        {
            var heard = node.Id == self.NodeId ? (self, TimeSpan.Zero) : peers.Last(node.Id);
            var member = members.FirstOrDefault(m => m.Member.Name == node.Id);
            var embedded = isEmbedded && node.Id == self.NodeId;
            return new ManagerStatus
            {
                NodeId = node.Id,
                Name = node.Name,
                Address = node.Address,
                Reachable = embedded || (member is not null && Answers(member))
                    || (member is null && heard is { Item2: var age } && age < ManagerPeers.Fresh),
                Leader = embedded || (member is not null && member.Member.ID == leader),
                Member = embedded || member is { Votes: true } ? "voter" : member is not null ? "learner" : "none",
                Revision = heard?.Item1.Revision ?? 0,
                Lag = Math.Max(
                    0, snapshot.Revision - (heard is { Item1: var r } && r.Incarnation == snapshot.Incarnation ? r.Revision : 0)),
                SecondsSinceHeard = heard?.Item2.TotalSeconds,
                Trouble = heard?.Item1.Trouble ?? "",
            };
        }).ToList();
        var voters = isEmbedded ? 1 : members.Count(m => m.Votes);
        var reachable = isEmbedded ? 1 : members.Count(m => m.Votes && Answers(m));
        var quorum = (voters / 2) + 1;
        var writable = isEmbedded || (leader != 0 && reachable >= quorum);
        return new ManagersReport
        {
            Store = self.Store,
            Node = nodeName,
            Managers = managers,
            Voters = voters,
            Reachable = reachable,
            Quorum = quorum,
            CanLose = writable ? reachable - quorum : Math.Min(-1, reachable - quorum),
            Writable = writable,
            Summary = Summary(voters, reachable, quorum, writable),
        };
    }

    private static string Summary(int voters, int reachable, int quorum, bool writable)
    {
        var of = $"{reachable} of {voters} managers reachable, {quorum} needed";
        return !writable
            ? $"{of}: writes are refused; DNS and service VIPs keep working, but floating VIPs that need a lease go down by default. " +
                "If the other managers are destroyed, see 'overlaynet recover'"
            : reachable == quorum ? $"{of}: the loss of {(voters == 1 ? "this manager" : "one more")} stops " +
                $"writes{(voters == 2 ? "; two managers tolerate no loss, add a third" : "")}"
            : $"{of}: the cluster tolerates the loss of {reachable - quorum} more of its managers";
    }
}
