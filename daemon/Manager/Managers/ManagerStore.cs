using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>What the registry says about the store's members, for one round of supervision.</summary>
/// <param name="Peers">The peer addresses that belong to managers.</param>
/// <param name="IsContradicted">See <see cref="MemberDivergence"/>.</param>
/// <param name="IsTurn">Whether the managers that go first have restarted their members already.</param>
internal sealed record MemberPlan(IReadOnlyCollection<string> Peers, bool IsContradicted, Func<bool> IsTurn);

/// <summary>
/// A manager's store: SQLite on the first manager, an etcd member from the second on. It carries out what the <see cref="StoreMachine"/>
/// decides, and lets one change of the store happen at a time.
/// </summary>
internal sealed class ManagerStore : IAsyncDisposable
{
    private static readonly TimeSpan GatePoll = TimeSpan.FromMilliseconds(200);
    private readonly DaemonOptions _options;
    private readonly IdentityHolder _identity;
    private readonly ManagerHost _host;
    private readonly IOtherManagers _others;
    private readonly ILogger _logger;
    private readonly StoreFiles _files;
    private readonly LocalMember _member;
    private readonly StoreReader _reader;
    private readonly EtcdUpkeep _upkeep;
    private readonly StoreReplacement _replacement;
    private readonly SemaphoreSlim _gate = new(1, 1);
    private readonly CancellationTokenSource _stop = new();
    private readonly TaskCompletionSource _opened = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile StoreState _state = new();

    // Ends an attempt to open the store, which can hold the gate for long.
    private volatile CancellationTokenSource _attempt = new();

    // What this manager offers to give up, from its first attempt to join until it runs its own store again.
    private volatile StoreOffer? _offer;

    public ManagerStore(DaemonOptions options, IdentityHolder identity, ManagerHost host, IOtherManagers others)
    {
        (_options, _identity, _host, _others) = (options, identity, host, others);
        _logger = host.Loggers.CreateLogger<ManagerStore>();
        _files = new StoreFiles(options.State);
        _member = new LocalMember(options, identity, host, _logger);
        _reader = new StoreReader(_files, _member, identity, host, _logger);
        _upkeep = new EtcdUpkeep(options, _member, host.Time, _logger);
        Archive = new StoreArchive(options.State, host.Time, _logger);
        _replacement = new StoreReplacement(_files, _member, Archive, host, _logger);
        _files.Load();
        Trouble = _files.Damage ?? "";
    }

    public EtcdPlace Place => _member.Place;

    public IEtcdHost Process => _host.Etcd;

    public StoreArchive Archive { get; }

    /// <inheritdoc cref="StoreFiles.Record"/>
    public StoreRecord? Record => _files.Record;

    /// <inheritdoc cref="StoreFiles.Switch"/>
    public StoreSwitch? Switch => _files.Switch;

    public EtcdStore? Etcd => _files.Etcd;

    /// <summary>Completes when <see cref="SuperviseAsync"/> or a replacement has opened the store.</summary>
    public Task Opened => _opened.Task;

    /// <summary>A majority has been heard of just now.</summary>
    public bool IsWorking => Switch is { } store && store.SinceConfirmed < TimeSpan.FromSeconds(4);

    /// <summary>This manager's etcd member runs, but does not serve, as behind a closed port.</summary>
    public bool IsCutOff => _state.Phase == StorePhase.Troubled && Process.IsRunning;

    /// <summary>This manager's etcd member has served before, and its data is neither missing nor damaged.</summary>
    public bool HasData => Record is { Incarnation: > 0 } record && !_member.IsDataMissing(record) && !_state.KeepsCrashing
        && !_reader.HasFailed(record);

    /// <inheritdoc cref="StoreReader.Position"/>
    public RegistryPosition? Position => _reader.Position;

    /// <inheritdoc cref="StoreFiles.Exist"/>
    public bool HasFiles => _files.Exist;

    /// <summary>The store's content while the other managers refuse to replace it; otherwise null.</summary>
    public BackupFile? DivergedData => _state.Phase == StorePhase.Diverged ? _offer?.Data : null;

    /// <summary>The store when it was opened. While it has the same configuration, it has accepted nothing that counts.</summary>
    public RegistryCopy? AsOpened { get; set; }

    /// <summary>What hinders, or empty.</summary>
    public string Trouble { get; private set; }

    /// <summary>Whether the registry is in this machine's SQLite, which opens at once.</summary>
    public bool IsEmbedded => _files is { Record: null, Damage: null } && !IsExternal && File.Exists(_files.DatabasePath);

    /// <summary>Somebody else runs the etcd.</summary>
    public bool IsExternal => ExternalStore.IsUsed(_options);

    private Membership Self => _identity.Current.Membership;

    /// <summary>Takes an SQLite store that is open, or opens the one that is there.</summary>
    /// <returns>False: it is damaged. The daemon then stays up, because containers need it and so does a restore.</returns>
    public async Task<bool> TryOpenEmbeddedAsync(IEmbeddedStore? open)
    {
        // A conversion that was broken off before it counted: SQLite is what it was, and nothing of the other is left.
        await _member.StopAsync();
        _member.RemoveData();
        try
        {
            open ??= _host.Databases.Open(_files.DatabasePath, mustExist: true);
        }
        catch (DamagedStoreException e)
        {
            NoteDamage(e.Message);
            return false;
        }
        await open.SealAsync(false);
        await _files.UseAsync(open);
        return true;
    }

    /// <summary>Closes an SQLite store that passes its own checks, but has a record that cannot be parsed.</summary>
    public async Task CloseDamagedAsync(string reason)
    {
        await _files.CloseAsync();
        NoteDamage($"{_files.DatabasePath} cannot be read: a record is damaged: {reason}");
    }

    /// <summary>Runs the <see cref="StoreMachine"/> until it waits. Does nothing while the store is being changed.</summary>
    public async Task SuperviseAsync(MemberPlan plan, CancellationToken stop)
    {
        var attempt = _attempt = new CancellationTokenSource();
        if (!await _gate.WaitAsync(TimeSpan.Zero, stop))
            return;
        using var cancel = CancellationTokenSource.CreateLinkedTokenSource(stop, Switch is null ? attempt.Token : default);
        try
        {
            for (var action = Step(new StoreInput.Checked(Facts(plan))); action != StoreAction.Wait;)
                action = Step(await PerformAsync(action, plan, cancel.Token));
        }
        catch (Exception e) when (e is RegistryStoreException or RegistryException or HttpRequestException or IOException
            or UnauthorizedAccessException)
        {
            Step(new StoreInput.Failed());
            NoteFailure(e);
        }
        catch (OperationCanceledException) when (!stop.IsCancellationRequested)
        {
            // An operator's command takes over.
            Step(new StoreInput.Failed());
        }
        finally
        {
            _gate.Release();
        }
    }

    /// <summary>Opens etcd again if another manager raised the incarnation, or its operator restored it.</summary>
    /// <exception cref="RegistryStoreException">No majority.</exception>
    public async Task RefreshAsync(CancellationToken cancel)
    {
        if (!await _gate.WaitAsync(TimeSpan.Zero, cancel))
            return;
        try
        {
            if (Etcd is not { } store || Record is { Incarnation: 0 } || !await store.IsOutdatedAsync(cancel))
                return;
            Trouble = IsExternal ? "the external etcd no longer has this cluster's state" : Trouble;
            await UseAsync(await ConnectAsync(cancel));
        }
        finally
        {
            _gate.Release();
        }
    }

    /// <summary>Asks this manager's own member, which answers without a majority too.</summary>
    /// <exception cref="RegistryStoreException">It does not answer.</exception>
    public async Task<StatusResponse> StatusAsync(EtcdStore store, CancellationToken cancel)
    {
        var record = Record;
        var status = await store.Client.StatusAsync(new Uri(Place.ClientUrl), cancel);
        if (record is not null)
            _reader.NoteRevision(record, status.Header.Revision);
        return status;
    }

    /// <summary>Makes room for a manager: converts SQLite, removes what is in the way, adds it as a learner.</summary>
    /// <exception cref="RegistryException">It cannot be added now.</exception>
    public async Task<StoreJoinResponse> AddMemberAsync(StoreJoinRequest request, CancellationToken cancel)
    {
        // Not waited for is one that needs a place itself: managers that were left out of a restore would wait for each other.
        for (ThrowIfWithoutPlace(request); !await _gate.WaitAsync(TimeSpan.Zero, cancel); ThrowIfWithoutPlace(request))
            await Task.Delay(GatePoll, _host.Time, cancel);
        try
        {
            ThrowIfWithoutPlace(request);
            // A large registry takes longer than the timeout of the other, which asks again.
            if (_files.Database is { } database)
            {
                await _replacement.ConvertAsync(database, Self.NodeName, _stop.Token);
                Step(new StoreInput.Replaced());
            }
            return await _upkeep.AddAsync(Etcd!, Record!.Token, request, cancel);
        }
        catch (Exception e) when (e is RegistryStoreException or IOException or UnauthorizedAccessException)
        {
            throw e is RegistryStoreException failure ? Refuse.Unavailable(failure) : Refuse.Unavailable(e.Reason());
        }
        finally
        {
            _gate.Release();
        }
    }

    /// <exception cref="RegistryException">This manager cannot add a member, because its own store is not the newest.</exception>
    public void ThrowIfWithoutPlace(StoreJoinRequest request)
    {
        if (_state.Phase is StorePhase.Joining or StorePhase.Diverged
            || Record is { Incarnation: 0 } || Switch is not { } store || _others.IsSuperseded
            || Math.Max(request.Incarnation, _others.NewestElsewhere) > store.Identity.Incarnation)
            throw Refuse.Unavailable("this manager cannot add an etcd member now, because it has to join the etcd cluster itself first");
    }

    /// <inheritdoc cref="LocalMember.AskOthersAsync"/>
    public Task<MemberStanding> AskOthersAsync(StoreRecord record, CancellationToken cancel) =>
        _member.AskOthersAsync(record, _others.Addresses, cancel);

    /// <summary>Everything the store has: confirmed by a majority if there is one, else what this host's member has.</summary>
    /// <param name="isPolled">The caller asks every second. Each read from disk starts an etcd, so a failure is then reused.</param>
    /// <exception cref="RegistryStoreException">Nothing can be read.</exception>
    public async Task<BackupFile> ExportAsync(CancellationToken cancel, bool isPolled = false)
    {
        if (Switch is not null && await _reader.ReadOpenAsync(cancel) is { } open)
            return open;
        if (Record is not { } record || !Directory.Exists(_member.DataPath(record)) || _member.IsDataMissing(record))
            throw new RegistryStoreException("this manager has no local copy of the cluster state");
        if (isPolled)
            _reader.ThrowIfJustFailed(record);
        // A member that has been started without a majority serves nobody.
        using var turn = await TakeOverAsync(cancel);
        return await _reader.ReadOwnAsync(cancel);
    }

    /// <inheritdoc cref="StoreReplacement.ReplaceAsync"/>
    public async Task ReplaceAsync(NextRegistry next, CancellationToken cancel)
    {
        using var turn = await TakeOverAsync(cancel);
        await (IsExternal ? StoreReplacement.RewriteAsync(Etcd!, next, cancel) : _replacement.ReplaceAsync(next, cancel));
        Step(new StoreInput.Replaced());
        (Trouble, AsOpened) = ("", null);
        _opened.TrySetResult();
    }

    /// <inheritdoc cref="StoreReplacement.RaiseIncarnationAsync"/>
    /// <param name="from">Nothing is done unless the registry still has this incarnation.</param>
    public async Task RaiseIncarnationAsync(long from, long to, Transaction change, CancellationToken cancel)
    {
        using (await TakeOverAsync(cancel))
        {
            if (Switch?.Identity.Incarnation == from)
                await _replacement.RaiseIncarnationAsync(to, change, cancel);
        }
        await RefreshAsync(cancel);
    }

    /// <summary>This node is no manager any more: ends its etcd and removes what it held of the registry.</summary>
    /// <param name="backupOccasion">Names the backup that is saved first; null: the other managers have all of the registry.</param>
    public async Task RemoveAsync(string? backupOccasion)
    {
        var keepsFiles = backupOccasion is not null && HasFiles
            && !await Archive.TrySaveAsync(backupOccasion, () => ExportAsync(CancellationToken.None));
        await DisposeAsync();
        await _member.StopAsync();
        if (keepsFiles)
            Archive.KeepFiles(_files.Patterns);
        // The record goes last: data without a record would be taken for a damaged store.
        _member.RemoveData();
        _files.RemoveDatabase();
        _files.Commit(null);
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        // etcd keeps running: the daemon's successor adopts it, and the others keep their majority meanwhile.
        if (Switch is not null)
            await Switch.DisposeAsync();
    }

    private StoreAction Step(StoreInput input)
    {
        (_state, var action) = StoreMachine.Step(_state, input);
        if (action is StoreAction.Open or StoreAction.Maintain || _state.Phase == StorePhase.Serving)
            _offer = null;
        return action;
    }

    private StoreFacts Facts(MemberPlan plan)
    {
        var (record, generation) = (Record, Record?.Incarnation ?? Switch?.Identity.Incarnation ?? 0);
        return new StoreFacts
        {
            Now = _host.Time.GetElapsedTime(0),
            Kind = IsExternal ? StoreKind.External
                : record is not null ? StoreKind.Member
                : Switch is not null ? StoreKind.Embedded
                : StoreKind.None,
            IsOpen = Switch is not null,
            Generation = generation,
            IsRunning = record is not null && Process.IsRunning,
            HasCrashed = _member.HasExited && !Process.ExitReason.Contains("bind:", StringComparison.Ordinal)
                && StateDisk.Problem(_options.State) is null,
            IsDataMissing = record is not null && !Process.IsRunning && _member.IsDataMissing(record),
            HasQuorum = Switch?.SinceConfirmed < StoreReader.MaxUnconfirmed,
            NewestElsewhere = _others.NewestElsewhere,
            IsContradicted = plan.IsContradicted,
            OthersServe = _others.Serve,
            OthersCanJudge = _others.CanJudge,
        };
    }

    private async Task<StoreInput> PerformAsync(StoreAction action, MemberPlan plan, CancellationToken cancel) => action switch
    {
        StoreAction.Open => await OpenAsync(cancel),
        StoreAction.Maintain => await MaintainAsync(Etcd!, Record!, plan, cancel),
        StoreAction.AskOthers => await AskAsync(cancel),
        StoreAction.Inspect => await InspectAsync(cancel),
        _ => await JoinAsync(onlyIfContradicted: action == StoreAction.JoinIfContradicted, cancel),
    };

    // New data would not help on a disk that takes no writes.
    private async Task<StoreInput> AskAsync(CancellationToken cancel) => new StoreInput.Asked(
        StateDisk.Problem(_options.State) is null ? (await AskOthersAsync(Record!, cancel)).Standing : Standing.Unknown);

    private async Task<StoreInput> InspectAsync(CancellationToken cancel)
    {
        var asked = AskAsync(cancel);
        _offer = await _reader.TryReadOfferAsync(AsOpened, cancel);
        return await asked;
    }

    private async Task<StoreInput> OpenAsync(CancellationToken cancel)
    {
        await UseAsync(IsExternal ? await ConnectAsync(cancel) : await _member.OpenAsync(Record!, cancel));
        if (!IsExternal)
        {
            _member.RemoveData(except: Record);
            // Left by a conversion that was broken off after it counted.
            _files.RemoveDatabase();
        }
        return new StoreInput.Working();
    }

    private async Task<StoreInput> MaintainAsync(EtcdStore store, StoreRecord record, MemberPlan plan, CancellationToken cancel)
    {
        if (!Process.IsRunning)
        {
            StoreLog.Restarting(_logger, Process.ExitReason);
            await _member.StartAsync(record, cancel);
            return new StoreInput.Failed();
        }
        if (_state.Phase == StorePhase.Troubled)
            await _member.StartAsync(record, cancel);
        var status = await StatusAsync(store, cancel);
        Trouble = "";
        // Members are restarted one by one, and none while another is away.
        if (_member.HasOldTrust && plan.IsTurn() && (await EtcdMembers.ListAsync(store, cancel)).All(member => member.Reachable))
        {
            StoreLog.Step(_logger, "restarting etcd because the trusted CAs changed");
            await _member.StopAsync();
            await _member.ServeAsync(record, cancel);
        }
        else if (status.IsLearner)
        {
            await _member.PromoteAsync(record, cancel);
        }
        else if (status.Leader == status.Header.MemberId && plan.Peers.Count > 0)
        {
            await _upkeep.LeadAsync(store, plan.Peers, cancel);
        }
        return status.Leader == 0 ? new StoreInput.Failed() : new StoreInput.Working();
    }

    private async Task<StoreInput> JoinAsync(bool onlyIfContradicted, CancellationToken cancel)
    {
        var version = await Process.RequireAsync();
        await _member.StopAsync();
        // A member that has never served has nothing but a partial copy of the others' data.
        var hasServed = Record is not { Incarnation: 0 } && HasFiles;
        var offer = _offer ??= hasServed ? await _reader.TryReadOfferAsync(AsOpened, cancel) : null;
        StoreJoinResponse answer;
        try
        {
            answer = await _others.JoinAsync(new StoreJoinRequest
            {
                NodeId = Place.Name,
                PeerUrl = Place.PeerUrl,
                ClientUrl = Place.ClientUrl,
                // The store that is the reason for this request may be gone by now, and an older one must not take its place.
                Incarnation = Math.Max(_state.Facts.NewestElsewhere, _others.NewestElsewhere),
                EtcdVersion = version?.ToString(),
                Data = offer?.Description,
                OnlyIfContradicted = onlyIfContradicted,
            }, cancel);
        }
        catch (RegistryException e) when (e.Error.Code == ErrorCodes.MemberIntact && !_state.Facts.IsRunning)
        {
            return new StoreInput.Intact();
        }
        catch (RegistryException e) when (e.Error.Code == ErrorCodes.Diverged || _state.Phase == StorePhase.Diverged)
        {
            if (e.Error.Code != ErrorCodes.Diverged)
                return new StoreInput.NotJoined();
            Trouble = $"its data has changes that the other managers lack, and is kept; {e.Error.Remedy}";
            return new StoreInput.Diverged();
        }
        if (hasServed)
        {
            StoreLog.Rebuilding(_logger);
            // SQLite has stayed open since the offer was read.
            var data = Record is null ? null : offer?.Data;
            if (!await Archive.TrySaveAsync("rebuild", async () => data ?? await _reader.ReadOwnAsync(cancel)))
                Archive.KeepFiles(_files.Patterns);
        }
        (_offer, AsOpened) = (null, null);
        _files.Commit(StoreRecord.NewMember(answer));
        _member.RemoveData(except: Record);
        _files.RemoveDatabase();
        return new StoreInput.Joined();
    }

    private void NoteDamage(string damage)
    {
        Trouble = _files.Damage = damage;
        StoreLog.NotOpen(_logger, damage);
    }

    private void NoteFailure(Exception failure)
    {
        // A manager that is not ready answers with its own trouble, which may quote this one's.
        var reason = failure is RegistryException { IsStoreNotOpen: true } ? "no manager has a working store" : failure.Reason();
        if (Switch is null && Record is null && !IsExternal)
            reason = _files.Damage
                ?? $"it has neither {StoreFiles.DatabaseFile} nor etcd data, and has not joined another manager yet: {reason}";
        if (Trouble != reason && Switch is null)
            StoreLog.NotOpen(_logger, reason);
        else if (Trouble != reason)
            StoreLog.PutOff(_logger, "supervision", reason);
        if (Switch is null || !Process.IsRunning)
            Trouble = reason;
    }

    /// <summary>Connects to the external etcd, or to this manager's running member.</summary>
    private async Task<EtcdStore> ConnectAsync(CancellationToken cancel)
    {
        var store = await EtcdStore.OpenAsync(IsExternal
            ? ExternalStore.ClientOptions(_options, Place.Name, _host.Loggers.CreateLogger<EtcdStore>(), _host.Time)
            : _member.ClientOptions(), cancel: cancel);
        if (store?.Identity.ClusterId == Self.ClusterId)
            return store;
        await (store?.DisposeAsync() ?? ValueTask.CompletedTask);
        throw new RegistryStoreException($"{(IsExternal ? "the external etcd (setting 'store')" : "etcd")} contains " +
            (store is null ? "no OverlayNet cluster state" : $"the state of another cluster, {store.Identity.ClusterId}"));
    }

    private async Task UseAsync(EtcdStore store)
    {
        await _files.UseAsync(store);
        Trouble = "";
        _opened.TrySetResult();
        StoreLog.Open(_logger, store.Identity.ClusterId, store.Identity.Incarnation);
        // The incarnation is then known also while the store cannot be read.
        if (Record is { } record && record.Incarnation != store.Identity.Incarnation)
            _files.Commit(record with { Incarnation = store.Identity.Incarnation });
    }

    /// <summary>Takes the gate, ahead of the next round of supervision.</summary>
    private async Task<Turn> TakeOverAsync(CancellationToken cancel)
    {
        var turn = _gate.WaitAsync(cancel);
        await _attempt.CancelAsync();
        await turn;
        return new Turn(_gate);
    }

    private readonly struct Turn(SemaphoreSlim gate) : IDisposable
    {
        public void Dispose() => gate.Release();
    }
}
