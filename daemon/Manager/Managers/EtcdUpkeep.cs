using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;

namespace OverlayNet.Daemon.Managers;

/// <summary>Adds members to the managers' etcd, removes dead ones, and frees space in it. Not for concurrent use.</summary>
internal sealed class EtcdUpkeep(DaemonOptions options, LocalMember own, TimeProvider time, ILogger logger)
{
    /// <summary>Two voters need both to run, so removing the third gains nothing, and it could no longer help when it returns.</summary>
    private const int MinVoters = 3;

    private static readonly TimeSpan AddTimeout = TimeSpan.FromSeconds(20), AddPause = TimeSpan.FromMilliseconds(400);
    private static readonly TimeSpan StabilisationTime = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan DutyCall = TimeSpan.FromSeconds(30);
    private readonly Dictionary<ulong, long> _suspectSince = [];

    // Voters that were dead when a member was added. They are removed as soon as enough others vote.
    private readonly HashSet<ulong> _replaced = [];
    private HashSet<ulong> _lastMembers = [];

    /// <summary>Removes what is in a manager's way, and adds it as a learner.</summary>
    /// <param name="token">Of the etcd cluster.</param>
    public async Task<StoreJoinResponse> AddAsync(EtcdStore store, string token, StoreJoinRequest request, CancellationToken cancel)
    {
        var (started, isStrict) = (time.GetTimestamp(), false);
        while (true)
        {
            try
            {
                return await AddLearnerAsync(store, token, request, isStrict, time.GetElapsedTime(started), cancel);
            }
            catch (GrpcException e) when (time.GetElapsedTime(started) < AddTimeout
                && (e.IsTransient || e.Code == GrpcCode.FailedPrecondition))
            {
                // One learner at a time, and for some seconds after a promotion "unhealthy cluster".
                isStrict |= e.Message.Contains("unhealthy cluster", StringComparison.Ordinal);
                await Task.Delay(AddPause, time, cancel);
            }
        }
    }

    /// <summary>What the leader's manager does about once a second.</summary>
    /// <param name="managers">Peer addresses that belong to managers, as the registry says.</param>
    public async Task LeadAsync(EtcdStore store, IReadOnlyCollection<string> managers, CancellationToken cancel)
    {
        var members = await EtcdMembers.ListAsync(store, cancel);
        foreach (var member in members)
        {
            var isNobodys = !managers.Contains(member.Peer);
            if (member.Reachable && !isNobodys)
                _suspectSince.Remove(member.Member.ID);
            else
                _suspectSince.TryAdd(member.Member.ID, time.GetTimestamp());
        }
        foreach (var gone in _suspectSince.Keys.Except(members.Select(m => m.Member.ID)).ToList())
            _suspectSince.Remove(gone);
        if (members.Any(member => !_lastMembers.Contains(member.Member.ID)))
            _replaced.UnionWith(members.Where(member => IsSuspectFor(member, StabilisationTime)).Select(member => member.Member.ID));
        _replaced.IntersectWith(_suspectSince.Keys);
        _lastMembers = [.. members.Select(member => member.Member.ID)];
        foreach (var member in members)
        {
            var isNobodys = !managers.Contains(member.Peer);
            var isDead = !member.Reachable && (IsSuspectFor(member, options.ManagerDeadAfter) || _replaced.Contains(member.Member.ID))
                && (!member.Votes || members.Count(other => other.Votes) > MinVoters);
            if (!(isNobodys && IsSuspectFor(member, isNobodys && member.Status is null ? TimeSpan.FromSeconds(2) : TimeSpan.FromSeconds(1)))
                && !isDead)
                continue;
            if (!EtcdMembers.IsSafeWithout(members, member.Member.ID))
            {
                StoreLog.PutOff(logger, $"removal of etcd member {member.Member.Name}", "the remaining members would have no majority");
                continue;
            }
            await RemoveMemberAsync(store, members, member,
                isNobodys
                    ? "the member does not belong to any manager"
                    : _replaced.Contains(member.Member.ID) ? "the member is unreachable and another manager has joined"
                    : $"the member has been unreachable for {options.ManagerDeadAfter.TotalMinutes:0} minutes",
                    cancel);
            return;
        }
        await RepairSpaceAsync(store, members, cancel);
    }

    /// <param name="isStrict">An etcd that an earlier release started adds no learner while a voter is dead.</param>
    private async Task<StoreJoinResponse> AddLearnerAsync(EtcdStore store, string token, StoreJoinRequest request, bool isStrict,
        TimeSpan waited, CancellationToken cancel)
    {
        var members = await EtcdMembers.ListAsync(store, cancel);
        foreach (var member in members)
        {
            // Who asks for a place has no data: a member at its address is what it was before its disk was lost.
            var isItself = member.Peer == request.PeerUrl;
            // The leader's checks pause while this request waits for the only place for a learner.
            var isOverdue = IsSuspectFor(member, StabilisationTime) || (!member.Votes && waited >= StabilisationTime);
            if (!isItself && (member.Status is not null || member.Member.Name == own.Place.Name || !isOverdue))
                continue;
            // The learner may never start, so the leader removes a dead voter later.
            if (!isItself && member.Votes && !isStrict)
                continue;
            if (!EtcdMembers.IsSafeWithout(members, member.Member.ID))
                throw Refuse.Conflict(ErrorCodes.NoQuorum, "member", member.Peer,
                    "cannot add a manager: this dead etcd member has to be removed first, but too few managers would remain for a majority",
                    RecoveryAdvice.WithoutMajority);
            await RemoveMemberAsync(store, members, member,
                isItself ? "its manager is rebuilding its store" : "the member is unreachable and a new manager is joining",
                    cancel);
        }
        // Only this manager's own member is certain to be in the cluster whose token the answer gives.
        var added = await store.Client.Channel(new Uri(own.Place.ClientUrl)).CallAsync(
            EtcdMethods.MemberAdd, new MemberAddRequest { PeerURLs = { request.PeerUrl }, IsLearner = true }, MemberAddResponse.Parser,
            EtcdMembership.AttemptTimeout, cancel);
        StoreLog.Step(logger, $"added an etcd member as a learner: {request.PeerUrl}");
        return new StoreJoinResponse
        {
            Token = token,
            MemberId = added.Member.ID,
            InitialCluster = string.Join(
                ',', added.Members.Select(m => $"{(m.ID == added.Member.ID ? request.NodeId : m.Name)}={m.PeerURLs[0]}")),
            Clients = [.. added.Members.Where(m => m.ClientURLs.Count > 0).Select(m => m.ClientURLs[0])],
        };
    }

    private async Task RemoveMemberAsync(EtcdStore store, IReadOnlyList<MemberState> members, MemberState member, string why,
        CancellationToken cancel)
    {
        if (await EtcdMembers.RemoveAsync(store, members, member, cancel))
            StoreLog.MemberRemoved(logger, member.Member.Name, member.Peer, why);
    }

    private bool IsSuspectFor(MemberState member, TimeSpan duration) =>
        _suspectSince.TryGetValue(member.Member.ID, out var since) && time.GetElapsedTime(since) >= duration;

    /// <summary>A full store takes no writes: what is superseded is dropped, each member's file shrunk (the leader's last), the alarm taken
    /// back.</summary>
    private async Task RepairSpaceAsync(EtcdStore store, IReadOnlyList<MemberState> members, CancellationToken cancel)
    {
        var alarms = await store.Client.ReadAsync(EtcdMethods.Alarm, new AlarmRequest(), AlarmResponse.Parser, cancel);
        if (alarms.Alarms.All(a => a.Alarm != AlarmType.Nospace))
            return;
        var revision = await store.RevisionAsync(cancel);
        StoreLog.Step(logger, $"etcd is out of space: compacting to revision {revision} and defragmenting");
        try
        {
            await store.Client.ReadAsync(EtcdMethods.Compact, new CompactionRequest { Revision = revision, Physical = true },
                CompactionResponse.Parser, cancel, DutyCall);
        }
        catch (GrpcException e) when (e.Code == GrpcCode.OutOfRange)
        {
            // Compacted already.
        }
        foreach (var member in members.Where(m => m.Status is not null).OrderBy(m => m.Member.ID == m.Status!.Leader))
            await store.Client.Channel(new Uri(member.Member.ClientURLs[0])).CallAsync(EtcdMethods.Defragment, new DefragmentRequest(),
                DefragmentResponse.Parser, DutyCall, cancel, needsLeader: false);
        foreach (var alarm in alarms.Alarms.Where(a => a.Alarm == AlarmType.Nospace))
        {
            await store.Client.ReadAsync(
                EtcdMethods.Alarm, new AlarmRequest
                {
                    Action = AlarmRequest.Types.AlarmAction.Deactivate,
                    MemberID = alarm.MemberID,
                    Alarm = AlarmType.Nospace,
                },
                AlarmResponse.Parser, cancel);
        }
        StoreLog.Step(logger, "freed space in etcd and cleared the NOSPACE alarm");
    }
}
