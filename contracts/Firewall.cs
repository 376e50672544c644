using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>What the operator's firewall has to allow for this node.</summary>
public sealed record FirewallReport
{
    /// <summary>The link that all other nodes are reached by; null: not known, or there are several.</summary>
    public string? ClusterInterface { get; init; }

    /// <summary>The subnet of this node's cluster address; null: not known.</summary>
    public string? ClusterSubnet { get; init; }

    /// <summary>The addresses of all nodes; null: this host has not joined a cluster.</summary>
    public IReadOnlyList<string>? Members { get; init; }
    public IReadOnlyList<FirewallPort> Ports { get; init; } = [];

    /// <summary>Where containers on the host's own bridges send DNS queries.</summary>
    public IReadOnlyList<string> ResolverAddresses { get; init; } = [];
}

/// <summary>A port that other hosts connect to.</summary>
/// <param name="Protocol">tcp or udp.</param>
/// <param name="ClusterOnly">Only nodes of this cluster use it.</param>
public sealed record FirewallPort(string Protocol, int Port, string Purpose, bool ClusterOnly);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(FirewallReport))]
public sealed partial class FirewallJson : JsonSerializerContext;
