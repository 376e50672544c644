using System.Globalization;
using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Rules for what people write: names, ports, weights, labels.</summary>
internal static class Names
{
    public const int MaxLabel = 63;
    /// <summary>With room for the network's and the cluster's names behind it.</summary>
    public const int MaxHostName = 128;

    public const int MaxWeight = ushort.MaxValue;

    private const string LabelRemedy =
        "use 1-63 lower-case letters, digits and hyphens, beginning and ending with a letter or digit; 'tasks' is reserved";

    private const string ServedRemedy =
        "use 1-63 lower-case letters, digits, hyphens and underscores, beginning and ending with a letter or digit; 'tasks' is reserved";

    /// <exception cref="RegistryException">Not a DNS label (RFC 1123 section 2.1), or reserved.</exception>
    public static string Label(string field, string? value) => Label(field, value, "abcdefghijklmnopqrstuvwxyz0123456789-", LabelRemedy);

    /// <summary>
    /// What clients ask for: names and aliases of services and endpoints. Underscores too, as in the names of a stack's services
    /// (<c>shop_db</c>); not at the beginning, where SRV has them.
    /// </summary>
    /// <inheritdoc cref="Label(string, string?)"/>
    public static string Served(string field, string? value) => Label(field, value, "abcdefghijklmnopqrstuvwxyz0123456789-_", ServedRemedy);

    /// <summary>The name of a new service. C libraries take a number for an IPv4 address (inet_aton(3)) and never ask for it.</summary>
    /// <inheritdoc cref="Served"/>
    public static string NewService(string field, string? value) => IsNumber(Served(field, value))
        ? throw Refuse.Invalid("invalid-name", field, value, "clients parse a numeric name as an IPv4 address",
            "include a letter in the name, such as web-" + value)
        : value!;

    /// <summary>What endpoints may also be called: several labels, as containers are in Docker (<c>db.example.com</c>).</summary>
    /// <inheritdoc cref="Served"/>
    public static IReadOnlyList<string> HostNames(string field, IReadOnlyList<string>? values)
    {
        Limits.Check(field, values?.Count ?? 0, Limits.Aliases, "names");
        foreach (var value in values ?? [])
        {
            if (value.Length > MaxHostName)
                throw Refuse.Invalid("invalid-name", field, value, $"the name is too long ({value.Length} characters)",
                    $"use at most {MaxHostName} characters");
            foreach (var label in value.Split('.'))
                Served(field, label);
        }
        return [.. (values ?? []).Distinct()];
    }

    private static bool IsNumber(string name) => name.StartsWith("0x", StringComparison.Ordinal)
        ? name.Length > 2 && name.AsSpan(2).TrimStart('0').Length <= 8 && name.Skip(2).All(char.IsAsciiHexDigit)
        : ulong.TryParse(name, NumberStyles.None, CultureInfo.InvariantCulture, out var number) && number <= uint.MaxValue;

    private static string Label(string field, string? value, string letters, string remedy)
    {
        if (string.IsNullOrEmpty(value))
            throw Refuse.Invalid("invalid-name", field, value, "a name is required", remedy);
        if (value == "tasks")
            throw Refuse.Invalid("invalid-name", field, value,
                "this name is reserved for the DNS names of a service's backends (tasks.SERVICE)", remedy);
        if (value.Length > MaxLabel)
            throw Refuse.Invalid("invalid-name", field, value, $"the name is too long ({value.Length} characters)", remedy);
        if (value.AsSpan().ContainsAnyExcept(letters) || !char.IsAsciiLetterOrDigit(value[0]) || !char.IsAsciiLetterOrDigit(value[^1]))
            throw Refuse.Invalid("invalid-name", field, value, "the name is not a valid DNS label", remedy);
        return value;
    }

    /// <inheritdoc cref="Served"/>
    public static IReadOnlyList<string> Labels(string field, IReadOnlyList<string>? values)
    {
        Limits.Check(field, values?.Count ?? 0, Limits.Aliases, "names");
        return [.. (values ?? []).Select(value => Served(field, value)).Distinct()];
    }

    /// <summary>An id that the caller chose: part of keys and paths.</summary>
    public static string Id(string field, string? value)
    {
        const string remedy = "use 4-64 lower-case letters, digits, '-', '_' and '.', beginning with a letter or digit";
        if (value is null || value.Length is < 4 or > 64
            || value.AsSpan().ContainsAnyExcept("abcdefghijklmnopqrstuvwxyz0123456789-_.") || !char.IsAsciiLetterOrDigit(value[0]))
            throw Refuse.Invalid("invalid-id", field, value, "the id has an invalid length or character", remedy);
        return value;
    }

    public static int Weight(int value) => value is >= 0 and <= MaxWeight
        ? value
        : throw Refuse.Invalid("invalid-weight", "weight", Text(value), "the value is out of range", "use 0 (drain) to 65535");

    /// <summary>A network interface's name as the kernel takes it (dev_valid_name).</summary>
    public static string Interface(string value)
    {
        if (value.Length is 0 or > 15 || value is "." or ".." or "lo" || value.Any(c => c is '/' or ':' or <= ' ' or > '~'))
            throw Refuse.Invalid("invalid-interface", "interface", value, "expected a network interface name",
                "use up to 15 characters without '/', ':' or spaces; 'lo' is not allowed");
        return value;
    }

    public static IReadOnlyDictionary<string, string> UserLabels(IReadOnlyDictionary<string, string>? labels)
    {
        if (labels is null || labels.Count == 0)
            return NoLabels.Instance;
        Limits.Check("labels", labels.Count, Limits.Labels, "labels");
        foreach (var (key, value) in labels)
        {
            if (key.Length is 0 or > 128 || value.Length > 4096)
                throw Refuse.Invalid("invalid-label", "labels", key,
                    "a label key must have 1-128 characters, and a label value at most 4096",
                    "shorten the label");
        }
        return labels;
    }

    /// <param name="list">The value of <see cref="PolicyNames.GroupLabel"/>.</param>
    public static void CheckGroups(string? list)
    {
        if (PolicyNames.Split(list).FirstOrDefault(name => !PolicyNames.IsGroup(name)) is { } wrong)
            throw Refuse.Invalid("invalid-group", PolicyNames.GroupLabel, wrong,
                PolicyNames.IsReserved(wrong) ? "this name has a meaning of its own in rules" : "this is not the name of a group",
                PolicyNames.GroupRemedy);
    }

    public static IPAddress Address(string field, string text, int bits)
    {
        if (Prefixes.ParseAddress(text) is { } address && Prefixes.Bits(address) == bits)
            return address;
        throw Refuse.Invalid("invalid-address", field, text, $"expected an IPv{(bits == 32 ? 4 : 6)} address",
            bits == 32 ? "write it as 10.96.0.10" : "write it as fd00::10");
    }

    public static string Text(long value) => value.ToString(CultureInfo.InvariantCulture);

    public static IPAddress? OptionalAddress(string field, string? text, int bits) =>
        string.IsNullOrEmpty(text) ? null : Address(field, text, bits);

    /// <summary>The first five items of a list, for a message.</summary>
    public static string Some(List<string> items) =>
        items.Count <= 5 ? string.Join(", ", items) : $"{string.Join(", ", items.Take(5))} and {items.Count - 5} more";
}
