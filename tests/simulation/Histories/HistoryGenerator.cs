using static OverlayNet.Simulation.Histories.StepKind;

namespace OverlayNet.Simulation.Histories;

/// <summary>
/// Makes a history from a seed, as a series of incidents: a few faults with changes between them, perhaps a command that an operator in a
/// hurry might give, and usually an end. Independent random steps would leave the cluster broken nearly all the time. Most histories use
/// only a few kinds of each (swarm testing), because one kind of change often hides what happens to another.
/// </summary>
internal static class HistoryGenerator
{
    private static readonly StepKind[] Changes =
    [
        CreateNetwork, CreateNetwork, CreateNetwork, CreateService, CreateService, RotateToken, RotateToken, StartContainer, StartContainer,
        StartContainer, StartContainer, StopContainer, StopContainer, CreateVip, ReplaceVip, CreateCatalogToken, RevokeCatalogToken, Backup,
    ];

    private static readonly StepKind[] Outages =
    [
        Partition, Partition, CloseEtcdPorts, ClosePeerPort, KillDaemon, PowerOff, PowerOff, PowerOff, FillDisk, SlowLink, Election,
        Boot, Boot,
    ];

    private static readonly StepKind[] Losses = [RollBack, RollBack, RollBackManagers, RollBackManagers, LoseStore, DamageStore, Destroy];
    private static readonly StepKind[] RoleChanges = [Promote, Promote, Demote, Demote, Join, RemoveNode, RotateAuthority];
    private static readonly StepKind[] Commands = [Recover, Recover, Recover, Restore];

    public static History Generate(int seed, int length)
    {
        var random = new Random(seed);
        var (managers, isOrdinary) = (new[] { 1, 1, 2, 3, 3, 3, 4 }[random.Next(7)], random.Next(4) == 0);
        var hosts = Math.Max(2, managers + random.Next(managers > 2 ? 2 : 3));
        var steps = new List<Step>();
        void Add(StepKind kind, double seconds) => steps.Add(new Step(kind, random.Next(60), random.Next(60), seconds));
        void AddAny(StepKind[] kinds, int count, double seconds)
        {
            for (var i = 0; i < count; i++)
                Add(kinds[random.Next(kinds.Length)], seconds * random.Next(3));
        }
        StepKind[] Some(StepKind[] kinds) => random.Next(4) == 0 ? kinds : random.GetItems([.. kinds.Distinct()], 1 + random.Next(4));
        var (changes, outages, losses, commands) = (Some(Changes), Some(Outages), Some(Losses), Some(Commands));
        if (changes.Contains(StartContainer) || changes.Contains(StopContainer))
            changes = [.. changes, StartContainer, StopContainer];
        // What later steps change or remove is then in every backup and disk snapshot.
        StepKind[] first = [CreateNetwork, CreateCatalogToken, CreateCatalogToken, changes.Contains(ReplaceVip) ? CreateVip : Wait, Backup];
        Array.ForEach(first, kind => Add(kind, 0.25));
        while (steps.Count < length)
        {
            AddAny(changes, random.Next(3), 0.25);
            if (!isOrdinary && random.Next(2) == 0)
                Add(SnapshotDisks, 0);
            AddAny(isOrdinary ? [Promote, Demote] : RoleChanges, random.Next(4) / 3, 2);
            AddAny(changes, 1 + random.Next(4), 0.25);
            for (var faults = 1 + random.Next(3); faults > 0; faults--)
            {
                AddAny(isOrdinary || random.Next(3) > 0 ? outages : losses, 1, 1.5);
                AddAny(changes, random.Next(4), 0.25);
            }
            if (random.Next(5) == 0)
                Add(Wait, random.Next(3) == 0 ? 60 : 12);
            if (!isOrdinary && random.Next(3) == 0)
            {
                Add(Wait, 5);
                AddAny(commands, 1, 2);
                AddAny(changes, random.Next(3), 0.25);
            }
            if (!isOrdinary && random.Next(60) == 0)
                Add(Expire, 0);
            if (random.Next(5) > 0)
                Add(Heal, random.Next(8) == 0 ? 40 : 2 + random.Next(8));
            if (!isOrdinary && random.Next(2) == 0)
                Add(FollowAdvice, 3);
        }
        return new History(seed, hosts, managers, isOrdinary, steps[..length]);
    }
}
