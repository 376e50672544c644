namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>Which traffic of the victim is lost at the switch.</summary>
public enum LostPath
{
    None,

    /// <summary>VRRP, ARP, neighbour discovery and everything to and from the VIP.</summary>
    Data,

    /// <summary>Between the victim and the managers, including etcd's own traffic.</summary>
    Store,
    Both,
}

/// <summary>Seen from the victim.</summary>
public enum LostDirection
{
    Out,
    In,
    BothWays,
}

/// <summary>What happens to a process or interface.</summary>
public enum ProcessFault
{
    None,
    Frozen,
    Killed,
    Starved,
    InterfaceDown,

    // Of several managers the etcd leader, with its etcd.
    ManagerFrozen,
    ManagerKilled,

    // What others do to the interface, and an operator to the VIP.
    VipRemoved,
    MacChanged,
    AddressChanged,
    Renamed,
    VipUpdated,
}

/// <summary>One cell of the fault matrix with its times, from a seed.</summary>
public sealed record FaultPlan(int Seed, LostPath Path, LostDirection Direction, ProcessFault Process, bool VictimHolds, int BeforeMs,
    int HoldMs, int SecondAfterMs)
{
    private const int Changes = ProcessFault.VipUpdated - ProcessFault.VipRemoved + 1;

    /// <summary>The holder cannot keep its lease, and the fault lasts until the other node has answered for <see cref="HoldMs"/>.</summary>
    public bool ForcesFailover { get; init; }

    /// <summary>For three managers and the default profile: any fault, and in most plans the holder loses its lease as well.</summary>
    public static FaultPlan OfThreeManagers(int seed)
    {
        var (plan, random) = (OfAny(seed), new Random(~seed));
        // Without the leader and the holder no majority is left, so nobody could take over.
        if (plan.Process is ProcessFault.ManagerFrozen or ProcessFault.ManagerKilled || random.Next(8) == 0)
            return plan with { HoldMs = plan.HoldMs * 4 };
        var endsLease = plan.Path is LostPath.Store or LostPath.Both
            || plan.Process is ProcessFault.Frozen or ProcessFault.Killed or ProcessFault.InterfaceDown;
        return plan with
        {
            ForcesFailover = true,
            VictimHolds = true,
            Path = endsLease ? plan.Path : plan.Path == LostPath.Data ? LostPath.Both : LostPath.Store,
        };
    }

    /// <summary>Of all faults: one in three is a change of the interface or of the VIP.</summary>
    public static FaultPlan OfAny(int seed) => seed % 3 == 0 ? OfChange(seed / 3) with { Seed = seed } : Of(seed);

    /// <summary>Somebody changes the victim's interface or the VIP, while traffic may be lost as well.</summary>
    public static FaultPlan OfChange(int seed)
    {
        var random = new Random(seed);
        return Of(seed) with
        {
            Process = ProcessFault.VipRemoved + seed % Changes,
            Path = random.Next(2) == 0 ? LostPath.None : (LostPath)random.Next(1, 4),
            VictimHolds = random.Next(4) > 0,
        };
    }

    /// <summary>The same seed gives the same plan.</summary>
    public static FaultPlan Of(int seed)
    {
        var random = new Random(seed);
        var path = (LostPath)random.Next(4);
        var process = (ProcessFault)random.Next(7);
        // A run without any fault shows nothing.
        if (path == LostPath.None && process == ProcessFault.None)
            path = LostPath.Both;
        return new FaultPlan(seed, path, (LostDirection)random.Next(3), process, random.Next(3) > 0, random.Next(0, 160),
            random.Next(300, 1800), random.Next(0, 400));
    }

    public override string ToString() =>
        $"seed {Seed}: {(Path == LostPath.None ? "" : $"{Path} lost ({Direction}) ")}{(Process == ProcessFault.None ? "" : $"{Process} ")}at the {(VictimHolds ? "holder" : "candidate")} for {HoldMs} ms";
}

/// <summary>What came of one run.</summary>
/// <param name="Violation">Null: every invariant held.</param>
/// <param name="Moves">Changes of the holder from one node to another.</param>
/// <param name="SilentMs">The longest time without an owner, while the fault lasted and after.</param>
/// <param name="RecoveredMs">From the end of the fault until an owner answered for good.</param>
public sealed record FaultRun(FaultPlan Plan, string? Violation, int Moves, double SilentMs, double RecoveredMs);
