using System.Net;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>
/// An address that no endpoint uses and that belongs to a node, so that the node can start a container again without a manager. Only
/// that node releases it, unless the node or the network is removed.
/// </summary>
public sealed record Reservation
{
    /// <summary>New each time the address is reserved, so that a delayed release cannot end a later reservation.</summary>
    public required string Id { get; init; }
    public required string NodeId { get; init; }
    public required string NetworkId { get; init; }
    public required IPAddress Address { get; init; }

    /// <summary>It is for the node's own endpoint in the network, not for a container.</summary>
    public bool ForNode { get; init; }

    /// <summary>A manager needs the address and asks the node to release it.</summary>
    public bool Recalled { get; init; }
    public long CreatedAtUnixMs { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }
}

/// <summary>From a node to a manager: changes its reserve. Safe to repeat.</summary>
public sealed record ReserveRequest
{
    /// <summary>Ids of reservations that the node will never use.</summary>
    public IReadOnlyList<string> Release { get; set; } = [];

    /// <summary>Reserves to enlarge, if their subnets have room.</summary>
    public IReadOnlyList<ReserveSize> Grow { get; set; } = [];
}

/// <summary>How many reserved container addresses of each family a node wants in a network.</summary>
public sealed record ReserveSize(string NetworkId, int Count4, int Count6);
