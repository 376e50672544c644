using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

internal sealed partial class ManagerStore
{
    /// <summary>Two voters need both to run, so removing the third gains nothing, and it could no longer help when it returns.</summary>
    private const int MinVoters = 3;
    private const int MaxHangs = 2;

    private static readonly TimeSpan AddTimeout = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan StabilisationTime = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan DutyCall = TimeSpan.FromSeconds(30);
    private readonly Dictionary<ulong, long> _suspectSince = [];

    // Voters that were dead when a member was added. They are removed as soon as enough others vote.
    private readonly HashSet<ulong> _replaced = [];
    private HashSet<ulong> _lastMembers = [];

    // The local member did not answer the last question, or knew no leader.
    private bool _isSilent;

    // Attempts in a row at which the local member ran but did not serve, although the others had a majority.
    private int _hangs;

    /// <summary>Makes room for a manager: converts SQLite, removes what is in the way, adds it as a learner.</summary>
    /// <exception cref="RegistryException">It cannot be added now.</exception>
    public async Task<StoreJoinResponse> AddMemberAsync(StoreJoinRequest request, CancellationToken cancel)
    {
        // Not waited for is one that needs a place itself: managers that were left out of a restore would wait for each other.
        do
            ThrowIfWithoutPlace(request);
        while (!await _gate.WaitAsync(Pause, cancel));
        try
        {
            ThrowIfWithoutPlace(request);
            // A large registry takes longer than the timeout of the other, which asks again.
            await ConvertAsync(_stop.Token);
            var store = Etcd ?? throw new RegistryStoreException("this manager has not opened the cluster database yet");
            var (started, isStrict) = (_time.GetTimestamp(), false);
            while (true)
            {
                try
                {
                    return await AddLearnerAsync(store, request, isStrict, cancel);
                }
                catch (GrpcException e) when (_time.GetElapsedTime(started) < AddTimeout
                    && (e.IsTransient || e.Code == GrpcCode.FailedPrecondition))
                {
                    // One learner at a time, and for some seconds after a promotion "unhealthy cluster".
                    isStrict |= e.Message.Contains("unhealthy cluster", StringComparison.Ordinal);
                    await Task.Delay(Pause * 2, _time, cancel);
                }
            }
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
        finally
        {
            _gate.Release();
        }
    }

    private void ThrowIfWithoutPlace(StoreJoinRequest request)
    {
        if (_rejoining || Record is { Incarnation: 0 } || Switch is not { } store || IsSuperseded()
            || Math.Max(request.Incarnation, NewestElsewhere()) > store.Identity.Incarnation)
            throw Refuse.Unavailable("this manager cannot add an etcd member now, because it has to join the etcd cluster itself first");
    }

    /// <param name="isStrict">An etcd that an earlier release started adds no learner while a voter is dead.</param>
    private async Task<StoreJoinResponse> AddLearnerAsync(EtcdStore store, StoreJoinRequest request, bool isStrict,
        CancellationToken cancel)
    {
        var members = await EtcdMembers.ListAsync(store, cancel);
        foreach (var member in members)
        {
            // Who asks for a place has no data: a member at its address is what it was before its disk was lost.
            var isItself = member.Peer == request.PeerUrl;
            if (!isItself && (member.Status is not null || member.Member.Name == Place.Name || !IsSuspectFor(member, StabilisationTime)))
                continue;
            // The learner may never start, so the leader removes a dead voter later.
            if (!isItself && member.Votes && !isStrict)
                continue;
            if (!EtcdMembers.IsSafeWithout(members, member.Member.ID))
                throw Refuse.Conflict(ErrorCodes.NoQuorum, "member", member.Peer,
                    "cannot add a manager: this dead etcd member has to be removed first, but too few managers would remain for a majority",
                    RecoveryAdvice.WithoutMajority);
            await RemoveMemberAsync(store, members, member,
                isItself ? "its manager is rejoining with an empty disk" : "the member is unreachable and a new manager is joining",
                    cancel);
        }
        // Only this manager's own member is certain to be in the cluster whose token the answer gives.
        var added = await store.Client.Channel(new Uri(Place.ClientUrl)).CallAsync(
            EtcdMethods.MemberAdd, new MemberAddRequest { PeerURLs = { request.PeerUrl }, IsLearner = true }, MemberAddResponse.Parser,
            EtcdMembership.AttemptTimeout, cancel);
        Log.Step(_logger, $"added an etcd member as a learner: {request.PeerUrl}");
        return new StoreJoinResponse
        {
            Token = Record!.Token,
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
            Log.MemberRemoved(_logger, member.Member.Name, member.Peer, why);
    }

    private bool IsSuspectFor(MemberState member, TimeSpan time) =>
        _suspectSince.TryGetValue(member.Member.ID, out var since) && _time.GetElapsedTime(since) >= time;

    /// <summary>
    /// Looks after the store, about once a second: this machine's member runs and belongs; the leader's manager removes members that
    /// are nobody's and repairs a full store.
    /// </summary>
    /// <param name="managers">Peer addresses that belong to managers, as the registry says.</param>
    /// <param name="isDiverged">See <see cref="MemberDivergence"/>.</param>
    /// <param name="isTurn">Whether the managers that go first have restarted their members already.</param>
    public async Task SuperviseAsync(IReadOnlyCollection<string> managers, bool isDiverged, Func<bool> isTurn, CancellationToken cancel)
    {
        if (!await _gate.WaitAsync(TimeSpan.Zero, cancel))
            return;
        try
        {
            if (Switch is null || IsExternal)
                return;
            var isTroubled = Record is not null && (Process.Running is null || !(Switch.SinceConfirmed < StabilisationTime) || _isSilent);
            if (isDiverged || (Record is null ? NewestElsewhere() > Switch.Identity.Incarnation
                : isTroubled ? await MustRebuildAsync(Record, cancel) : IsNewerServed(Record)))
                await RejoinAsync(cancel);
            // A rebuild that was interrupted, or has just begun.
            if (Record is { Incarnation: 0 })
                await UseAsync(await StartMemberAsync(Record, cancel));
            if (Etcd is not { } store || Record is not { } record)
                return;
            if (Process.Running is not { } pid)
            {
                Log.Restarting(_logger, Process.Log.ExitReason());
                await StartProcessAsync(record);
                return;
            }
            if (_isSilent)
                await StartProcessAsync(record);
            _isSilent = true;
            var status = await store.Client.StatusAsync(new Uri(Place.ClientUrl), cancel);
            (_isSilent, Trouble) = (status.Leader == 0, "");
            _reserve.Keep(Process.DataPath(record), pid);
            if (Process.Trust != _identity.Current.TrustHash && await MayRestartAsync(store, isTurn(), cancel))
            {
                Log.Step(_logger, "restarting etcd because the trusted CAs changed");
                await Process.StopAsync();
                await Process.StartAsync(record);
                await ServesAsync(cancel);
                return;
            }
            if (status.IsLearner)
                await PromoteAsync(store.Client, record, cancel);
            if (status.Leader == status.Header.MemberId && managers.Count > 0)
                await LeadAsync(store, managers, cancel);
        }
        catch (Exception e) when (e is RegistryStoreException or RegistryException or HttpRequestException or IOException)
        {
            if (Trouble != e.Reason())
                Log.PutOff(_logger, "supervision", e.Reason());
            if (Process.Running is null)
                Trouble = e.Reason();
        }
        finally
        {
            _gate.Release();
        }
    }

    /// <summary>Members are restarted one by one, and none while another is away.</summary>
    private static async Task<bool> MayRestartAsync(EtcdStore store, bool isTurn, CancellationToken cancel) =>
        isTurn && (await EtcdMembers.ListAsync(store, cancel)).All(m => m.Reachable);

    private async Task LeadAsync(EtcdStore store, IReadOnlyCollection<string> managers, CancellationToken cancel)
    {
        var members = await EtcdMembers.ListAsync(store, cancel);
        foreach (var member in members)
        {
            var isNobodys = !managers.Contains(member.Peer);
            if (member.Reachable && !isNobodys)
                _suspectSince.Remove(member.Member.ID);
            else
                _suspectSince.TryAdd(member.Member.ID, _time.GetTimestamp());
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
            var isDead = !member.Reachable && (IsSuspectFor(member, _options.ManagerDeadAfter) || _replaced.Contains(member.Member.ID))
                && (!member.Votes || members.Count(other => other.Votes) > MinVoters);
            if (!(isNobodys && IsSuspectFor(member, isNobodys && member.Status is null ? TimeSpan.FromSeconds(2) : TimeSpan.FromSeconds(1)))
                && !isDead)
                continue;
            if (!EtcdMembers.IsSafeWithout(members, member.Member.ID))
            {
                Log.PutOff(_logger, $"removal of etcd member {member.Member.Name}", "the remaining members would have no majority");
                continue;
            }
            await RemoveMemberAsync(store, members, member,
                isNobodys
                    ? "the member does not belong to any manager"
                    : _replaced.Contains(member.Member.ID) ? "the member is unreachable and another manager has joined"
                    : $"the member has been unreachable for {_options.ManagerDeadAfter.TotalMinutes:0} minutes",
                    cancel);
            return;
        }
        await RepairSpaceAsync(store, members, cancel);
    }

    /// <summary>A full store takes no writes: what is superseded is dropped, each member's file shrunk (the leader's last), the alarm taken
    /// back.</summary>
    private async Task RepairSpaceAsync(EtcdStore store, IReadOnlyList<MemberState> members, CancellationToken cancel)
    {
        var alarms = await store.Client.ReadAsync(EtcdMethods.Alarm, new AlarmRequest(), AlarmResponse.Parser, cancel);
        if (alarms.Alarms.All(a => a.Alarm != AlarmType.Nospace))
            return;
        var revision = await store.RevisionAsync(cancel);
        Log.Step(_logger, $"etcd is out of space: compacting to revision {revision} and defragmenting");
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
        Log.Step(_logger, "freed space in etcd and cleared the NOSPACE alarm");
    }

    private bool IsNewerServed(StoreRecord record) => record.Incarnation > 0 && NewestElsewhere() > record.Incarnation;

    /// <summary>Whether the others work without this member, and it cannot return with the data that it has.</summary>
    private async Task<bool> MustRebuildAsync(StoreRecord record, CancellationToken cancel)
    {
        if (IsNewerServed(record))
            return true;
        var isBroken = IsDataLost(record) || (Process.KeepsCrashing
            && !Process.Log.ExitReason().Contains("bind:", StringComparison.Ordinal));
        // The first attempt after a start needs nobody's opinion, and new data would not help on a disk that takes no writes.
        if ((!isBroken && Switch is null && Trouble.Length == 0) || StateDisk.Problem(_options.State) is not null)
            return false;
        var standing = (await AskOthersAsync(record, cancel)).Standing;
        // A member whose log contradicts the majority's can also hang at its start instead of crashing.
        _hangs = Switch is null && record.Incarnation > 0 && standing == Standing.Member && Process.Running is not null ? _hangs + 1 : 0;
        return standing == Standing.Removed || (isBroken && standing != Standing.Unknown) || _hangs >= MaxHangs;
    }

    /// <summary>What a majority of the other etcd members says about this manager's member.</summary>
    public Task<MemberStanding> AskOthersAsync(StoreRecord record, CancellationToken cancel)
    {
        var others = KnownManagers().Select(api => new UriBuilder(api) { Port = _options.EtcdClientPort }.Uri)
            .Concat(OtherClients(record)).Except([new Uri(Place.ClientUrl)]);
        return MemberStanding.AskAsync(ClientOptions([.. others]), Place, record, cancel);
    }

    /// <summary>Client addresses of the others, from their peer addresses: all managers use the same pair of ports.</summary>
    private IEnumerable<Uri> OtherClients(StoreRecord record) => record.InitialCluster.Split(',')
        .Select(entry => entry[(entry.IndexOf('=', StringComparison.Ordinal) + 1)..])
        .Where(peer => peer != Place.PeerUrl)
        .Select(peer => new UriBuilder(peer) { Port = _options.EtcdClientPort }.Uri);

    private async Task RejoinAsync(CancellationToken cancel)
    {
        _rejoining = true;
        try
        {
            await JoinStoreAsync(cancel);
        }
        finally
        {
            _rejoining = false;
        }
    }
}
