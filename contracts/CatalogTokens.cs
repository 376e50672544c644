using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>A read-only token for the Consul API. A revoked one stays in the registry, so that no restore makes it valid again.</summary>
public sealed record CatalogToken
{
    /// <summary>Of every secret. By it, a node that needs no token tells a revoked one from a token that was meant for Consul.</summary>
    public const string Prefix = "ONCAT-";

    public required string Id { get; init; }
    public required string Name { get; init; }

    /// <summary>See <see cref="HashOf"/>.</summary>
    public required string SecretHash { get; init; }

    /// <summary>The networks whose services it reads; null: all. Names, so that a network that is created again is still meant.</summary>
    public IReadOnlyList<string>? Networks { get; init; }
    public long CreatedAtUnixMs { get; init; }

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Revoked { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    public static string HashOf(string secret) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(secret)));
}

/// <summary>A <see cref="CatalogToken"/> as the API shows it.</summary>
/// <param name="Networks">Empty: it reads all networks, and the host services.</param>
public sealed record CatalogTokenInfo(string Id, string Name, IReadOnlyList<string> Networks, DateTimeOffset CreatedAt)
{
    /// <summary>The secret. Only the answer to its creation has it.</summary>
    public string? Token { get; init; }

    public static CatalogTokenInfo Of(CatalogToken token) =>
        new(token.Id, token.Name, token.Networks ?? [], DateTimeOffset.FromUnixTimeMilliseconds(token.CreatedAtUnixMs));
}

public sealed record CatalogTokenCreateRequest
{
    public required string Name { get; init; }

    /// <summary>Names or IDs of the networks to limit it to; null or empty: no limit.</summary>
    public List<string>? Networks { get; init; }
}
