namespace OverlayNet.Daemon.Managers;

internal enum StoreKind
{
    /// <summary>This manager has no usable database, and no etcd member.</summary>
    None,
    Embedded,
    Member,
    External,
}

internal enum StorePhase
{
    /// <summary>Nothing has been tried yet with this data.</summary>
    Starting,
    Serving,

    /// <summary>The last action failed.</summary>
    Troubled,

    /// <summary>It asks the other managers for a place in their store.</summary>
    Joining,

    /// <summary>They have refused, because it has changes that they lack. It keeps asking until the operator has chosen.</summary>
    Diverged,
}

internal enum StoreAction
{
    Wait,

    /// <summary>Start the member and open the registry in it, or connect to the external etcd.</summary>
    Open,

    /// <summary>Keep the open member running, and do the leader's duties.</summary>
    Maintain,

    /// <summary>Find out this member's <see cref="Standing"/>.</summary>
    AskOthers,

    /// <summary>The same, and read its data from the disk meanwhile.</summary>
    Inspect,

    /// <summary>Become a new member of the other managers' store. The present data stays until they have agreed.</summary>
    Join,

    /// <summary>The same, but only if they find that its data is no earlier state of theirs.</summary>
    JoinIfContradicted,
}

/// <summary>What can be seen of a manager's store without asking anybody.</summary>
internal sealed record StoreFacts
{
    /// <summary>By a monotonic clock.</summary>
    public TimeSpan Now { get; init; }
    public StoreKind Kind { get; init; }

    /// <summary>The registry has been opened in this run of the daemon.</summary>
    public bool IsOpen { get; init; }

    /// <summary>Of the data on this host; 0: a new member that has never served.</summary>
    public long Generation { get; init; }
    public bool IsRunning { get; init; }

    /// <summary>etcd has exited by itself since it was last started, and not for want of its port or of disk space.</summary>
    public bool HasCrashed { get; init; }
    public bool IsDataMissing { get; init; }
    public bool HasQuorum { get; init; }

    /// <inheritdoc cref="IOtherManagers.NewestElsewhere"/>
    public long NewestElsewhere { get; init; }

    /// <inheritdoc cref="MemberDivergence"/>
    public bool IsContradicted { get; init; }

    /// <summary>Other managers have a majority without this one.</summary>
    public bool OthersServe { get; init; }

    /// <summary>False if a manager runs an earlier release, which would rebuild a member that only asks about its data.</summary>
    public bool OthersCanJudge { get; init; }
}

/// <summary>The whole state of the <see cref="StoreMachine"/>.</summary>
internal sealed record StoreState
{
    private const int MaxCrashes = 3;

    public StorePhase Phase { get; init; }
    public StoreFacts Facts { get; init; } = new();

    /// <summary>Since etcd last ran for a while.</summary>
    public int Crashes { get; init; }

    /// <summary>Since when the member has failed beside a majority, without being judged by it; null: it has not.</summary>
    public TimeSpan? FailingSince { get; init; }
    public TimeSpan? RunningSince { get; init; }

    /// <summary>etcd has been seen stopped since the member last served.</summary>
    public bool HasExited { get; init; }

    /// <summary>When the member's data was read from the disk; null: not since it last served.</summary>
    public TimeSpan? InspectedAt { get; init; }

    /// <summary>The others have found that data to be an earlier state of theirs.</summary>
    public bool IsIntact { get; init; }

    public bool KeepsCrashing => Crashes >= MaxCrashes;

    public bool IsBroken => Facts.IsDataMissing || (KeepsCrashing && !Facts.IsRunning);

    /// <summary>Another store serves a later generation. Any store is better than a broken one, however late its generation was.</summary>
    public bool IsSuperseded => Facts.Generation > 0 && Facts.NewestElsewhere > (IsBroken ? 0 : Facts.Generation);
}

internal closed record StoreInput
{
    /// <summary>About once a second.</summary>
    public sealed record Checked(StoreFacts Facts) : StoreInput;

    public sealed record Asked(Standing Standing) : StoreInput;

    public sealed record Joined : StoreInput;

    /// <summary>The others have refused a join, because this store has changes that they lack.</summary>
    public sealed record Diverged : StoreInput;

    /// <inheritdoc cref="StoreState.IsIntact"/>
    public sealed record Intact : StoreInput;

    /// <summary>They have not taken it in for another reason.</summary>
    public sealed record NotJoined : StoreInput;

    public sealed record Working : StoreInput;

    public sealed record Failed : StoreInput;

    /// <summary>An operator's command, or the move to etcd, has put another store in its place.</summary>
    public sealed record Replaced : StoreInput;
}
