using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>In order of severity.</summary>
[JsonConverter(typeof(CamelCaseEnumConverter<HealthState>))]
public enum HealthState
{
    Ok,
    Unknown,
    Degraded,
    Down,
}

/// <summary>The health of one object, as a manager has stored it in the registry.</summary>
public sealed record HealthRecord
{
    /// <summary><c>KIND/OBJECT-ID</c>, with a kind of <see cref="HealthEntry"/>.</summary>
    public required string Id { get; init; }
    public HealthState State { get; init; }

    /// <summary>The object is ok but serves nothing, because it is new or an operator drained it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Idle { get; init; }
    public required string Reason { get; init; }

    /// <summary>The name of the finding that <c>doctor</c> reports for it; null: none.</summary>
    public string? Check { get; init; }

    /// <summary>When <see cref="State"/> or <see cref="Idle"/> last changed, by a manager's clock.</summary>
    public long SinceUnixMs { get; init; }

    /// <summary>
    /// The id of a backend that was in service when the service last had any. What became of it tells a loss from a drain. Null: the
    /// service is new or drained.
    /// </summary>
    public string? LastBackend { get; init; }

    /// <summary>Since when a service has had fewer backends than <see cref="Service.Replicas"/>; null: it has enough.</summary>
    public long? TooFewSinceUnixMs { get; init; }

    public static string IdOf(string kind, string objectId) => $"{kind}/{objectId}";
}

/// <summary>A <see cref="HealthRecord"/> with the current name of its object.</summary>
public sealed record HealthEntry
{
    public const string Service = "service", Vip = "vip", Node = "node", Manager = "manager", Peer = "peer";

    public required string Kind { get; init; }
    public required string Id { get; init; }
    public required string Name { get; init; }

    /// <summary>Null for all but services.</summary>
    public string? Network { get; init; }
    public HealthState State { get; init; }

    /// <inheritdoc cref="HealthRecord.Idle"/>
    public bool Idle { get; init; }
    public required string Reason { get; init; }

    /// <inheritdoc cref="HealthRecord.Check"/>
    public string? Check { get; init; }

    /// <summary>Null: no manager has assessed the object yet.</summary>
    public DateTimeOffset? Since { get; init; }
}

/// <summary>The health of the whole cluster. Nodes at the same revision have the same entries.</summary>
public sealed record HealthSummary
{
    /// <summary>Among <see cref="Node.Features"/>: the daemon sends <see cref="NodeObservations"/> and can compute the summary.</summary>
    public const string Feature = "health-summary";

    public bool Stale => StaleReason is not null;

    /// <summary>Why this node's copy may be out of date; null: it is current.</summary>
    public string? StaleReason { get; init; }

    /// <summary>The worst first.</summary>
    public IReadOnlyList<HealthEntry> Entries { get; set; } = [];
}

/// <summary>What only a node itself can see. Each heartbeat repeats it, and managers keep it in memory. Empty lists are null.</summary>
public sealed record NodeObservations
{
    /// <summary>The daemon has just started, and does not know its failed parts and floating VIPs yet.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Starting { get; init; }

    /// <summary>Names of the parts that <c>status</c> shows as FAILED.</summary>
    public IReadOnlyList<string>? FailedParts { get; init; }

    /// <summary>Ids of the floating VIPs that the node answers for.</summary>
    public IReadOnlyList<string>? HeldVips { get; init; }

    /// <summary>Ids of the plain floating VIPs for which it hears another VRRP master.</summary>
    public IReadOnlyList<string>? HeardVips { get; init; }

    /// <summary>Ids of the fenced floating VIPs whose advertisements it used to hear, and no longer does.</summary>
    public IReadOnlyList<string>? SilentVips { get; init; }

    /// <summary>Ids of the floating VIPs that do not answer this node or, if it holds them, get no answer from its gateway.</summary>
    public IReadOnlyList<string>? UnansweredVips { get; init; }

    /// <summary>Ids of the floating VIPs that it holds, and that another machine also answers for.</summary>
    public IReadOnlyList<string>? ContestedVips { get; init; }

    /// <summary>The nodes of peer clusters that it has no route to, by <see cref="PeerBackends.IdOf"/>.</summary>
    public IReadOnlyList<string>? UnreachablePeerNodes { get; init; }

    /// <summary>Ids of the external backends that count as healthy, but fail this node's checks.</summary>
    public IReadOnlyList<string>? FailingBackends { get; init; }

    /// <summary>The overlay paths to other nodes that do not work, by <see cref="PathTo(string, Network)"/>.</summary>
    public IReadOnlyList<string>? BrokenPaths { get; init; }

    /// <summary>Those of <see cref="BrokenPaths"/> that still pass small packets.</summary>
    public IReadOnlyList<string>? SmallPacketPaths { get; init; }

    /// <summary>The overlay paths that work, but lose many packets, named like <see cref="BrokenPaths"/>.</summary>
    public IReadOnlyList<string>? LossyPaths { get; init; }

    /// <summary>For each container that keeps restarting, and each of its services: the service's id, a space and its name.</summary>
    public IReadOnlyList<string>? RestartingContainers { get; init; }

    /// <summary>Ids of the services of containers that have just ended by themselves, with exit code 0.</summary>
    public IReadOnlyList<string>? FinishedJobs { get; init; }

    /// <summary>Encrypted networks share one tunnel between two nodes, and the others share another.</summary>
    public static string PathTo(string nodeId, Network network) => PathTo(nodeId, network.Encrypted);

    /// <inheritdoc cref="PathTo(string, Network)"/>
    public static string PathTo(string nodeId, bool encrypted) => $"{(encrypted ? "wireguard" : "vxlan")} {nodeId}";

    /// <summary>The id of the node that one of <see cref="BrokenPaths"/> leads to.</summary>
    public static string NodeOfPath(string path) => path[(path.IndexOf(' ') + 1)..];

    public bool Equals(NodeObservations? other) => Starting == other?.Starting && AreEqual(FailedParts, other.FailedParts)
        && AreEqual(HeldVips, other.HeldVips) && AreEqual(HeardVips, other.HeardVips) && AreEqual(BrokenPaths, other.BrokenPaths)
        && AreEqual(UnreachablePeerNodes, other.UnreachablePeerNodes) && AreEqual(FailingBackends, other.FailingBackends)
        && AreEqual(SilentVips, other.SilentVips) && AreEqual(SmallPacketPaths, other.SmallPacketPaths)
        && AreEqual(UnansweredVips, other.UnansweredVips) && AreEqual(ContestedVips, other.ContestedVips)
        && AreEqual(RestartingContainers, other.RestartingContainers) && AreEqual(FinishedJobs, other.FinishedJobs)
        && AreEqual(LossyPaths, other.LossyPaths);

    public override int GetHashCode() => Starting.GetHashCode();

    private static bool AreEqual(IReadOnlyList<string>? one, IReadOnlyList<string>? other) => (one ?? []).SequenceEqual(other ?? []);
}

/// <summary>The answer of <c>/healthz</c> and <c>/readyz</c> when they succeed.</summary>
public sealed record ProbeAnswer(string Status);
