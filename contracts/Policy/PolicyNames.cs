using System.Net;

namespace OverlayNet.Contracts;

/// <summary>The names by which rules know the two ends of a connection.</summary>
public static class PolicyNames
{
    /// <summary>Every container and service of the network; as a source, the nodes' own programs too.</summary>
    public const string Any = "any";

    /// <summary>As a source, the nodes' own programs. As a destination, the nodes' addresses and the floating VIPs.</summary>
    public const string Host = "host";

    public const string Internet = "internet", Multicast = "multicast";

    /// <summary>After a group: what its containers forward, or send from other addresses than their own.</summary>
    public const string Routed = "/routed";

    /// <summary>Among a server's names, although no rule can name it: the connection leaves the network, so it is egress too.</summary>
    public const string External = "(external)";

    /// <summary>The endpoint's label, and the driver option, with further groups, separated by commas.</summary>
    public const string GroupLabel = "overlaynet.group";

    /// <summary>The endpoint's label with the groups that follow from its container's labels.</summary>
    public const string RuntimeGroupsLabel = "overlaynet.runtime.groups";

    public const string GroupRemedy = "use up to 128 lower-case letters, digits, hyphens, underscores and dots, with at least one letter";

    private const int MaxLength = 128;

    public static bool IsReserved(string name) => name is Any or Host or Internet or Multicast;

    /// <summary>The test for a letter keeps addresses and their misspellings out.</summary>
    public static bool IsGroup(string name) => name is [not '-', ..] and { Length: <= MaxLength } && name.Any(char.IsAsciiLetter)
        && !name.AsSpan().ContainsAnyExcept("abcdefghijklmnopqrstuvwxyz0123456789-_.") && !IsReserved(name);

    /// <summary>The group of a service or container. Rules could not spell some names, or would mean something else by them.</summary>
    public static string GroupFor(string name) => IsGroup(name) ? name : $"group.{name}";

    public static IEnumerable<string> Split(string? list) =>
        (list ?? "").ToLowerInvariant().Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    public static bool IsRouted(IReadOnlyList<string> names) =>
        names is [var first, ..] && first.EndsWith(Routed, StringComparison.Ordinal);

    /// <summary>Whether the names are those of an outside destination, as in <see cref="PolicyFlow.To"/>.</summary>
    public static bool IsOutside(IReadOnlyList<string> names) => OutsideAddress(names) is not null;

    /// <summary>Whether the client's egress mode applies to a server with these names.</summary>
    public static bool IsEgress(IReadOnlyList<string> names) => IsOutside(names) || IsRouted(names) || names.Contains(External);

    public static IPAddress? OutsideAddress(IReadOnlyList<string> names) =>
        names is [var first, ..] && !IsGroup(first) && IPAddress.TryParse(first, out var address) ? address : null;
}
