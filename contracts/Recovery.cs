using System.Net;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>How far a copy of the registry has come.</summary>
/// <param name="History">See <see cref="WatchMessage.History"/>.</param>
public sealed record RegistryPosition(long Incarnation, long Revision, string? History = null)
{
    public bool IsAfter(RegistryPosition other) => (Incarnation, Revision).CompareTo((other.Incarnation, other.Revision)) > 0;
}

/// <summary>What any node tells another about the managers, and a manager about its store.</summary>
public sealed record ManagersView
{
    public required string Node { get; init; }
    public required RegistryPosition Position { get; init; }

    /// <summary>As host:port.</summary>
    public IReadOnlyList<string> Managers { get; set; } = [];

    /// <summary>The node is a manager whose store has a majority.</summary>
    public bool Serving { get; init; }

    /// <summary>That store refuses changes, because it was rolled back.</summary>
    public bool RolledBack { get; init; }

    /// <summary>The node is a manager with usable etcd data on its disk.</summary>
    public bool HasData { get; init; }

    /// <summary>
    /// The node is a manager that has had no working store for minutes, while other managers had one. It waits for those, so they must
    /// not wait for it.
    /// </summary>
    public bool Stalled { get; init; }

    /// <summary>Identifies the managers' own etcd cluster; null with SQLite or an external etcd.</summary>
    public string? StoreToken { get; init; }

    /// <summary>When a manager without a working store took its newest backup; null: it has none, or its store works.</summary>
    public DateTime? BackupAt { get; init; }

    /// <summary>The asking node's address in this manager's registry; null unless it has been a member in this generation.</summary>
    public IPAddress? AskerAddress { get; init; }
}

/// <summary>Proves that a joining node holds the key of a certificate, which may have expired.</summary>
/// <param name="Certificate">PEM.</param>
/// <param name="Signature">Base64; over the certificate request of the same join.</param>
public sealed record IdentityProof(string Certificate, string Signature);

/// <summary>Something that a restore or rollback could not keep as it was.</summary>
public sealed record RestoreConflict
{
    /// <summary>The name of the affected object.</summary>
    public required string Object { get; init; }
    public required string Message { get; init; }
    public required string Remedy { get; init; }
    public long AtUnixMs { get; init; }

    /// <summary>The same moment by the nodes' clocks, if the manager's was far behind.</summary>
    public long? NodeClockUnixMs { get; init; }

    /// <summary>The namespace of a container that was disconnected; null for other conflicts.</summary>
    public string? Netns { get; init; }

    /// <summary>The network that it is about. Removing that ends a conflict between networks.</summary>
    public string? NetworkId { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    /// <summary>Conflicts are shown for a day. A disconnected container's own node shows it until it is resolved.</summary>
    public bool IsRecent(long nowUnixMs) => nowUnixMs - AtUnixMs < TimeSpan.MillisecondsPerDay
        || (NodeClockUnixMs is { } other && Math.Abs(nowUnixMs - other) < TimeSpan.MillisecondsPerDay);
}
