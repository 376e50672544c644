using System.Net;

namespace OverlayNet.Contracts;

/// <summary>A VRRP router heard on the interface.</summary>
public sealed record VipPeer
{
    public required IPAddress Address { get; init; }

    /// <summary>The node it is; null: none of this cluster.</summary>
    public string? Node { get; init; }
    public int Priority { get; init; }
    public int AdvertMs { get; init; }
    public double SecondsAgo { get; init; }
}

/// <summary>Nodes of which the loss of any single one would drop a floating VIP.</summary>
/// <param name="Message">Names the nodes and gives the reason.</param>
public sealed record VipRisk(IReadOnlyList<string> Nodes, string Message, string Remedy);

/// <summary>What <c>overlaynet floating-vip explain</c> shows of one VIP on one node.</summary>
public sealed record VipExplanation
{
    public required string Name { get; init; }
    public required string Id { get; init; }
    public required IReadOnlyList<string> Addresses { get; init; }
    public int Vrid { get; init; }
    public required string Interface { get; init; }
    public FloatingVipMode Mode { get; init; }

    /// <summary>The node that answers here.</summary>
    public required string Node { get; init; }

    /// <summary>fenced, candidate, holder, unfenced; with plain VRRP initialize, backup, active; or absent, refused.</summary>
    public required string State { get; init; }

    /// <summary>Why it is so, in words.</summary>
    public string Reason { get; set; } = "";
    public double? SecondsInState { get; init; }

    /// <summary>The holder as the registry has it.</summary>
    public string? Holder { get; init; }

    /// <summary>Null: the daemon is of an earlier release.</summary>
    public VipOwnership? Ownership { get; init; }
    public long Incarnation { get; init; }
    public long Epoch { get; init; }

    /// <summary>What is left of the lease as this node counts it, in milliseconds; null: nobody holds one.</summary>
    public double? LeaseLeftMs { get; init; }

    /// <summary>What is left until the kernel shuts this node's gate, in milliseconds; null: shut.</summary>
    public double? GateLeftMs { get; init; }

    /// <summary>Which gates keep it.</summary>
    public string Gate { get; set; } = "";

    /// <summary>This node's priority with tracking applied; 0: it must not hold the VIP.</summary>
    public int Priority { get; init; }
    public string PriorityReason { get; set; } = "";
    public FenceProfile Profile { get; init; }
    public StoreLoss StoreLoss { get; init; }
    public string? SyncGroup { get; init; }
    public string? Service { get; init; }

    /// <summary>As <c>--node-interface</c> takes them; <see cref="Interface"/> is this node's.</summary>
    public IReadOnlyList<string> NodeInterfaces { get; set; } = [];
    public bool EqualPriorities { get; init; }
    public string? OnTakeover { get; init; }

    /// <summary>Single points of failure; each is also one of <see cref="Remarks"/>.</summary>
    public IReadOnlyList<VipRisk> Risks { get; set; } = [];
    public IReadOnlyList<VipPeer> Peers { get; set; } = [];

    /// <summary>What an operator must repair or know, newest last.</summary>
    public IReadOnlyList<string> Alarms { get; set; } = [];

    /// <summary>Those of <see cref="Alarms"/> that are the price of the configuration: nothing is wrong at present.</summary>
    public IReadOnlyList<string> Remarks { get; set; } = [];

    /// <summary>Why it does not work as it should at present; null: it does.</summary>
    public string? Failure { get; init; }

    /// <summary>No node holds the floating VIP, and this is not a failover in progress.</summary>
    public bool Unheld { get; init; }

    /// <summary>It has egress rules.</summary>
    public bool HasEgress { get; init; }
    public long Revision { get; init; }
}
