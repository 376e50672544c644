using System.Collections.Immutable;

namespace OverlayNet.Vip.Vrrp;

/// <summary>What a tracked object is; how it is observed is the edge's business.</summary>
public enum VrrpTrackKind
{
    Interface,
    Process,
    Script,
    Route,
    File,
}

/// <summary>
/// One tracked object, with keepalived's meaning of weight: 0, down is a fault; positive, added while up; negative,
/// subtracted while down. A file's number times the weight is added; beyond what a priority can lose it is a fault.
/// </summary>
public sealed record VrrpTrack
{
    // keepalived's bounds.
    private const int MaxWeight = 253;

    public required string Name { get; init; }
    public VrrpTrackKind Kind { get; init; }
    public int Weight { get; init; }

    /// <summary>Consecutive good observations before it counts as up.</summary>
    public int Rise { get; init; } = 1;

    /// <summary>Consecutive bad observations before it counts as down.</summary>
    public int Fall { get; init; } = 1;

    public bool Up { get; init; } = true;

    /// <summary>What a file says.</summary>
    public int Number { get; init; }

    /// <summary>What it does to the priority.</summary>
    internal int Change => Kind == VrrpTrackKind.File ? (int)Math.Clamp((long)Number * Weight, -MaxWeight, MaxWeight)
        : Weight > 0 && Up ? Weight : Weight < 0 && !Up ? Weight : 0;

    internal bool IsFault => !Up && (Weight == 0 || Kind == VrrpTrackKind.File);

    /// <summary>Observations in a row that contradict <see cref="Up"/>.</summary>
    public int Against { get; init; }

    /// <summary>Takes a file's number in.</summary>
    public VrrpTrack Read(int number) => Observe(Weight == 0 ? number == 0 : (long)number * Weight >= -MaxWeight) with { Number = number };

    /// <summary>Follows the last observation at once, whatever <see cref="Rise"/> and <see cref="Fall"/> say.</summary>
    public VrrpTrack Settle() => Against == 0 ? this : this with { Up = !Up, Against = 0 };

    /// <summary>Takes one observation in.</summary>
    public VrrpTrack Observe(bool good)
    {
        if (good == Up)
            return this with { Against = 0 };
        var against = Against + 1;
        return against >= (Up ? Fall : Rise) ? this with { Up = !Up, Against = 0 } : this with { Against = against };
    }
}

/// <summary>The tracked objects of a virtual router and the priority that follows from them.</summary>
public static class VrrpTracking
{
    /// <summary>
    /// The effective priority: 0 for a fault, else 1 to 254. An owner's 255 bends to faults only, never to weights.
    /// </summary>
    public static (int Priority, string Reason) EffectivePriority(byte configured, ImmutableArray<VrrpTrack> tracks)
    {
        var fault = tracks.FirstOrDefault(t => t.IsFault);
        if (fault is not null)
            return (0, $"{fault.Kind.ToString().ToLowerInvariant()} {fault.Name} is down");
        if (configured == VrrpPacket.OwnerPriority)
            return (configured, "this node is the VRRP address owner");
        var down = tracks.Where(t => !t.Up || (t.Kind == VrrpTrackKind.File && t.Change < 0)).Select(t => t.Name).ToArray();
        return (WeightedPriority(configured, tracks),
            down.Length == 0
                ? "all tracked interfaces, processes and checks are up"
                : $"tracked interfaces, processes or checks are down: {string.Join(", ", down)}");
    }

    /// <summary>The configured priority with the tracks' weights, 1 to 254. Faults are left out.</summary>
    public static int WeightedPriority(byte configured, ImmutableArray<VrrpTrack> tracks) =>
        Math.Clamp(configured + tracks.Where(t => !t.IsFault).Sum(t => t.Change), 1, 254);
}
