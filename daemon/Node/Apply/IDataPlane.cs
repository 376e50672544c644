using OverlayNet.Daemon.Planners;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Apply;

/// <summary>Makes the kernel and the DNS server of this node reflect its state. Idempotent; called from one thread.</summary>
public interface IDataPlane
{
    /// <param name="resync">Where to look for what somebody else has changed. Elsewhere only what differs from the call before is
    /// brought about, which is much quicker.</param>
    ApplyOutcome Apply(PlanInput input, Resync resync);
}

/// <summary>What an application compares with the kernel.</summary>
public sealed record Resync
{
    public static Resync None { get; } = new();

    /// <summary>Everything.</summary>
    public bool Whole { get; init; }

    /// <summary>The host and the networks whose turn it is. What is due by time is done, too.</summary>
    public bool Periodic { get; init; }

    /// <summary>What the kernel has told of.</summary>
    public OverlayScope Notified { get; init; } = OverlayScope.Nothing;
}

/// <summary>What one application found.</summary>
public sealed record ApplyOutcome
{
    public long Revision { get; init; }

    /// <summary>Set when a round of resyncs has ended: everything was compared with the kernel at this revision or later.</summary>
    public long? ComparedRevision { get; init; }

    /// <summary>A network of this node was planned again, so another node may be waiting to hear that it was applied.</summary>
    public bool HasNewNetworkPlan { get; init; }

    /// <summary>Errors by the id of the object they are about; the key "" is for what belongs to none.</summary>
    public IReadOnlyDictionary<string, string> Errors { get; init; } = new Dictionary<string, string>();

    /// <summary>Those of this node's endpoints that were looked at and whose path is in place, by id, each with the name of its interface
    /// inside the container.</summary>
    public IReadOnlyDictionary<string, string> Ready { get; init; } = new Dictionary<string, string>();

    /// <summary>Ids of this node's endpoints whose namespace no longer exists.</summary>
    public IReadOnlyList<string> Gone { get; init; } = [];
}
