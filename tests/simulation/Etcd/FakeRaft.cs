using OverlayNet.Daemon.Registry.Store.Etcd.Wire;

namespace OverlayNet.Simulation.Etcd;

/// <summary>
/// Elections and replication among all running etcd members, of any number of clusters. An entry reaches a majority at once or is not
/// written. Disks that go back break Raft's assumptions in the ways that they break etcd's. Hold <see cref="Gate"/> to use it.
/// </summary>
/// <param name="canPeer">Whether two members reach each other's peer port.</param>
internal sealed class FakeRaft(Func<FakeMember, FakeMember, bool> canPeer, TimeProvider time)
{
    private static readonly TimeSpan ElectionTime = TimeSpan.FromSeconds(0.9);
    private readonly List<FakeMember> _running = [];

    public Lock Gate { get; } = new();

    /// <summary>Called with a current member and a removed one, when a new member takes the address of that at once.</summary>
    public Action<FakeMember, Member>? Replacing { get; set; }

    public FakeMember? At(string host) => _running.Find(member => member.Host == host && member.ExitReason is null);

    public static MemberData NewCluster(ulong id, string name, string peerUrl) =>
        new(id, id, LogEntry.Empty.WithMembers(0, [new Member { ID = id, Name = name, PeerURLs = { peerUrl } }]));

    public void Start(FakeMember member)
    {
        _running.Add(member);
        Settle();
    }

    /// <summary>Lets the members react to what has changed around them.</summary>
    public void Settle()
    {
        _running.RemoveAll(member => member.ExitReason is not null);
        foreach (var leader in _running.FindAll(member => member.Leader == member))
            Lead(leader);
        foreach (var member in _running.FindAll(member => member.Leader is null))
        {
            if (Peers(member).Any(peer => peer.IsReady && peer.Log.Removed.Contains(member.Id)))
                member.Exit("the member has been permanently removed from the cluster");
            else if (member.Leader is null)
                Campaign(member);
        }
        foreach (var member in _running.FindAll(member => member.Leader is { } leader && leader.Leader != leader))
            member.Leader = null;
    }

    /// <returns>False: the leader has lost its majority.</returns>
    public bool TryAppend(FakeMember leader, LogEntry entry)
    {
        var full = _running.FindAll(member => member.Leader == leader && member.IsDiskFull());
        full.ForEach(member => member.Exit("no space left on device"));
        if (full.Count > 0)
            Settle();
        if (leader.Leader != leader)
            return false;
        foreach (var member in _running.FindAll(member => member.Leader == leader))
        {
            Replicate(leader, member, entry);
            if (entry.Removed.Contains(member.Id))
                member.Exit("the member has been permanently removed from the cluster");
        }
        return true;
    }

    public void MoveLeader(FakeMember leader, ulong successor)
    {
        if (_running.Find(member => member.Id == successor && member.Leader == leader) is not { } next)
            return;
        _running.FindAll(member => member.Leader == leader).ForEach(member => member.Leader = null);
        Elect(next, leader.Data.Term + 1);
    }

    /// <summary>Each leader stalls for long enough to cause an election, and wins it.</summary>
    public void Reelect() => _running.FindAll(member => member.Leader == member).ForEach(leader => MoveLeader(leader, leader.Id));

    private static bool IsMajority(LogEntry log, IEnumerable<FakeMember> members) =>
        members.Count(one => log.Members.Exists(member => member.ID == one.Id && !member.IsLearner)) * 2
            > log.Members.Count(member => !member.IsLearner);

    private static void Replicate(FakeMember leader, FakeMember member, LogEntry entry)
    {
        if (member.Log.Index != entry.Index)
            member.Data = member.Data with { Log = entry.AppliedTo(member.Log), Term = leader.Data.Term };
        leader.Confirmed[member.Id] = entry.Index;
    }

    private IEnumerable<FakeMember> Peers(FakeMember member) => _running.Where(other =>
        other != member && other.ExitReason is null && other.Data.ClusterId == member.Data.ClusterId && canPeer(member, other));

    private void Lead(FakeMember leader)
    {
        var reachable = Peers(leader).Where(peer => leader.Log.Members.Exists(member => member.ID == peer.Id)).ToList();
        foreach (var member in _running.Where(member => member != leader && member.Leader == leader && !reachable.Contains(member)))
            member.Leader = null;
        foreach (var member in reachable.Where(member => member.Leader is null))
        {
            // A contradicting member crashes, hangs or follows with other data, depending on where its log differs.
            if (!leader.Log.SeemsToContinue(member.Log) && (member.IsReady || member.Log.Index % 2 == 0))
                member.Exit("panic: entry conflicts with a committed entry");
            else if (!leader.Log.SeemsToContinue(member.Log))
                continue;
            else if (leader.Confirmed.GetValueOrDefault(member.Id) > member.Log.Index)
                member.Exit("panic: tocommit is out of range. Was the raft log corrupted, truncated, or lost?");
            else if (member.IsDiskFull())
                member.Exit("no space left on device");
            else
                Replicate(member.Leader = leader, member, leader.Log);
        }
        var followers = _running.FindAll(member => member.Leader == leader);
        if (!IsMajority(leader.Log, followers))
            followers.ForEach(member => member.Leader = null);
        foreach (var member in followers.Where(member => member.Leader == leader))
        {
            if (leader.Log.Members.Find(one => one.ID == member.Id) is { ClientURLs.Count: 0 } unnamed)
                TryAppend(leader, leader.Log.WithMembers(leader.Data.Term, leader.Log.Members.Replace(unnamed,
                    new Member(unnamed) { Name = member.Name, ClientURLs = { member.ClientUrl } })));
        }
    }

    private void Campaign(FakeMember candidate)
    {
        var votes = Peers(candidate).Where(peer => peer.Leader is null
            && (peer.Log.Term, peer.Log.Index).CompareTo((candidate.Log.Term, candidate.Log.Index)) <= 0).Append(candidate).ToList();
        if (candidate.IsLearner || !IsMajority(candidate.Log, votes))
            candidate.CampaignStart = null;
        else if (votes.Count == 1 || time.GetElapsedTime(candidate.CampaignStart ??= time.GetTimestamp()) > ElectionTime)
            Elect(candidate, votes.Max(voter => voter.Data.Term) + 1);
    }

    private void Elect(FakeMember leader, long term)
    {
        leader.Confirmed.Clear();
        (leader.Leader, leader.CampaignStart, leader.Data) = (leader, null, leader.Data with { Term = term });
        Lead(leader);
        TryAppend(leader, leader.Log.Next(term));
    }
}
