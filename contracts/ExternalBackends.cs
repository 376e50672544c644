using System.Globalization;
using System.Net;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>A backend of a service that is no container: a machine outside the cluster, by address or by name.</summary>
public sealed record ExternalBackend
{
    /// <summary>An address, or a DNS name that the managers follow.</summary>
    public required string Host { get; init; }

    /// <summary>Where it listens; 0: at the service's targets, as containers do.</summary>
    public int Port { get; init; }

    /// <summary>As <see cref="Endpoint.Weight"/>, for each of its addresses.</summary>
    public int Weight { get; set; } = 1;

    /// <summary>Since when an operator sends it no new connections; 0: he does.</summary>
    public long DrainingSinceUnixMs { get; init; }

    /// <summary>What the host stands for at present: itself, or the name's last good answer.</summary>
    public IReadOnlyList<ExternalServer> Servers { get; set; } = [];

    /// <summary>Its ID, tags and metadata in the Consul catalog, as <see cref="ConsulLabels"/>; null: none.</summary>
    public IReadOnlyDictionary<string, string>? Labels { get; init; }

    /// <summary>All must pass. They run together, with the first one's interval and thresholds. Null: the service's check.</summary>
    public IReadOnlyList<ExternalCheck>? Checks { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    /// <summary><c>HOST</c> or <c>HOST:PORT</c>, by which people know it.</summary>
    public string Place() => PlaceOf(Host, Port);

    /// <summary>As <c>--backend</c> takes it.</summary>
    public string Spec() => Join(
    [
        Place(), .. Weight == 1 ? [] : new[] { string.Create(CultureInfo.InvariantCulture, $"weight={Weight}") },
        .. (Labels ?? NoLabels.Instance).SelectMany(label => label.Key switch
        {
            ConsulLabels.Id => [$"id={label.Value}"],
            ConsulLabels.Tags => ConsulLabels.ReadTags(label.Value).Select(tag => $"tag={tag}"),
            _ => [$"meta={label.Key[ConsulLabels.Meta.Length..]}={label.Value}"],
        }),
        .. (Checks ?? []).SelectMany(check => ExternalCheck.Options(check.Words, check.Id, check.Name)),
    ]);

    /// <summary>Whether it has more than an address, a port and a weight.</summary>
    public bool HasOptions() => Labels is not null || Checks is not null;

    /// <summary>Joins an address and its options. Within them, a comma is <c>%2C</c> and a percent sign is <c>%25</c>.</summary>
    public static string Join(IEnumerable<string> words) => string.Join(',',
        words.Select(word => word.Replace("%", "%25", StringComparison.Ordinal).Replace(",", "%2C", StringComparison.Ordinal)));

    public static string Unescape(string word) =>
        word.Replace("%2C", ",", StringComparison.Ordinal).Replace("%25", "%", StringComparison.Ordinal);

    /// <summary>An IPv6 address with a port is in brackets.</summary>
    public static string PlaceOf(string host, int port) =>
        port == 0
            ? host
            : string.Create(CultureInfo.InvariantCulture, $"{(host.Contains(':', StringComparison.Ordinal) ? $"[{host}]" : host)}:{port}");
}

/// <summary>One of an external backend's own checks, with its ID and name in the Consul catalog.</summary>
/// <param name="Words">The check as <c>--health</c> takes it.</param>
public sealed record ExternalCheck(HealthCheck Check, IReadOnlyList<string> Words, string? Id = null, string? Name = null)
{
    /// <summary>A check as options of <c>--backend</c>.</summary>
    public static IEnumerable<string> Options(IReadOnlyList<string> words, string? id, string? name) =>
        ((string?[])[$"check={words[0]}", .. words.Skip(1), id is null ? null : $"check-id={id}",
            name is null ? null : $"check-name={name}"]).OfType<string>();
}

/// <summary>One address of an <see cref="ExternalBackend"/>, and how health finds it.</summary>
public sealed record ExternalServer
{
    public required IPAddress Address { get; init; }
    public EndpointState State { get; init; }
    public long StateSinceUnixMs { get; init; }

    /// <inheritdoc cref="Endpoint.RampEighths"/>
    public int RampEighths { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }
}
