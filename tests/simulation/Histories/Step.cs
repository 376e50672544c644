namespace OverlayNet.Simulation.Histories;

internal enum StepKind
{
    Wait,

    // Changes.
    CreateNetwork,
    CreateService,
    CreateVip,
    ReplaceVip,
    CreateCatalogToken,
    RevokeCatalogToken,
    RotateToken,
    RotateAuthority,
    StartContainer,
    StopContainer,
    Promote,
    Demote,
    RemoveNode,
    Backup,

    // Ordinary outages, in which every disk stays intact.
    Partition,
    CloseEtcdPorts,
    ClosePeerPort,
    KillDaemon,
    PowerOff,
    FillDisk,
    SlowLink,
    Election,
    Boot,
    Heal,

    // Faults that lose data.
    SnapshotDisks,
    RollBack,
    RollBackManagers,
    LoseStore,
    DamageStore,
    Destroy,
    Expire,

    // Repairs.
    Restore,
    Recover,
    Join,
    FollowAdvice,
}

/// <summary>One step of a history. One that does not fit the cluster at its time does nothing, so any steps can be left out.</summary>
/// <param name="Target">Chooses the host, among those for which the step makes sense.</param>
/// <param name="Choice">Chooses whatever else the step needs.</param>
/// <param name="Seconds">The time until the next step. A command continues in the background if it takes longer.</param>
internal sealed record Step(StepKind Kind, int Target, int Choice, double Seconds);

/// <param name="Managers">The first hosts are managers, and the others workers.</param>
/// <param name="IsOrdinary">It has no fault that loses data and no repair, so it must end well without any command.</param>
internal sealed record History(int Seed, int Hosts, int Managers, bool IsOrdinary, IReadOnlyList<Step> Steps);
