using System.Net;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>
/// A service instance that was registered through a node's Consul API. The node owns it, runs its checks, and keeps this copy up to date.
/// </summary>
public sealed record Registration
{
    /// <summary>Among <see cref="Node.Features"/>: the daemon knows registrations, and the options of external backends.</summary>
    public const string Feature = "consul-catalog";

    /// <summary>The <see cref="ServiceId"/> and <see cref="Name"/> of the entry that holds a node's own checks.</summary>
    public const string NodeChecks = "";

    /// <summary>See <see cref="IdOf"/>.</summary>
    public required string Id { get; init; }
    public required string NodeId { get; init; }

    /// <summary>The instance's ID in Consul: any text, unique on its node.</summary>
    public required string ServiceId { get; init; }
    public required string Name { get; init; }

    /// <summary>An IP address or a host name; empty: the node's address.</summary>
    public string Address { get; set; } = "";

    /// <summary>What the node has resolved a host name to.</summary>
    public IReadOnlyList<IPAddress> Resolved { get; set; } = [];
    public int Port { get; init; }

    /// <summary>The container that has the address; null: it is a host service.</summary>
    public string? EndpointId { get; init; }
    public IReadOnlyList<string> Tags { get; set; } = [];
    public IReadOnlyDictionary<string, string> Meta { get; set; } = NoLabels.Instance;
    public IReadOnlyList<TaggedAddress> TaggedAddresses { get; set; } = [];

    /// <summary>Null: none was given.</summary>
    public int? Weight { get; init; }
    public int WarningWeight { get; set; } = 1;
    public bool EnableTagOverride { get; init; }
    public IReadOnlyList<RegisteredCheck> Checks { get; set; } = [];

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    /// <summary>Safe as a store key and a file name.</summary>
    public static string IdOf(string nodeId, string serviceId) =>
        $"{nodeId}-{Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(serviceId)), 0, 16)}";
}

public sealed record TaggedAddress(string Tag, string Address, int Port);

/// <summary>The result of a check. Its definition may contain credentials, and stays on its node.</summary>
public sealed record RegisteredCheck(string Id, string Name, string Type, string Status, string Notes = "", string Output = "")
{
    public const string Passing = "passing", Warning = "warning", Critical = "critical";
}

/// <summary>From a node to a manager: one transaction's changes of the node's registrations.</summary>
public sealed record RegistrationChanges
{
    public IReadOnlyList<Registration> Put { get; set; } = [];

    /// <summary>By <see cref="Registration.ServiceId"/>.</summary>
    public IReadOnlyList<string> Remove { get; set; } = [];
}
