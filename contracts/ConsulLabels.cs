using System.Text.Json;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>The labels that describe a service or a container to Consul's clients.</summary>
public static class ConsulLabels
{
    public const string Id = "consul.id", Tags = "consul.tags", Meta = "consul.meta.";
    public const string Check = "consul.check", CheckName = "consul.check-name", CheckNotes = "consul.check-notes",
        CheckExpiry = "consul.check-expiry";

    /// <summary>On a service: its name in the catalog, which several services may share.</summary>
    public const string Service = "consul.service";

    /// <summary>On a service: the first registration of a container created it. The value is its <see cref="RolesOf"/>.</summary>
    public const string Created = "consul.created";

    /// <summary>On a backend that follows a registration: what was last applied to it, as words.</summary>
    public const string Applied = "consul.applied";

    /// <summary>A key of metadata: the host from which an instance with another address was imported.</summary>
    public const string ImportedFrom = "imported-from";

    private static readonly HashSet<string> Roles = new(StringComparer.OrdinalIgnoreCase)
        { "primary", "master", "leader", "active", "writer", "replica", "slave", "follower", "standby", "secondary", "reader" };

    /// <summary>Whether a tag commonly marks instances that cannot stand in for the others.</summary>
    public static bool IsRole(string tag) => Roles.Contains(tag.StartsWith("role=", StringComparison.Ordinal) ? tag[5..] : tag);

    public static string RolesOf(IEnumerable<string> tags) => string.Join(',', tags.Where(IsRole).Distinct().Order(StringComparer.Ordinal));

    /// <summary>Tags in one label: <c>v1,blue</c>, or a JSON list if a tag is empty or has a comma.</summary>
    public static string WriteTags(IReadOnlyList<string> tags)
    {
        var plain = string.Join(',', tags);
        return ReadTags(plain).SequenceEqual(tags) ? plain : JsonSerializer.Serialize([.. tags], TagsJson.Default.ListString);
    }

    public static List<string> ReadTags(string? text)
    {
        if (text?.StartsWith("[\"", StringComparison.Ordinal) == true)
        {
            try
            {
                return [.. JsonSerializer.Deserialize(text, TagsJson.Default.ListString)!.OfType<string>()];
            }
            catch (JsonException)
            {
                // The first tag starts with a bracket.
            }
        }
        return [.. (text ?? "").Split(',', StringSplitOptions.RemoveEmptyEntries)];
    }

    /// <summary>Consul allows only letters, digits, '-' and '_' in the keys of metadata.</summary>
    public static string MetaKey(string key) => string.Concat(key.Select(c => char.IsAsciiLetterOrDigit(c) || c == '-' ? c : '_'));
}

[JsonSerializable(typeof(List<string>))]
internal sealed partial class TagsJson : JsonSerializerContext;
