using OverlayNet.Contracts;

namespace OverlayNet.Tools.Lists;

/// <summary>How the values of <c>-add</c> and <c>-rm</c> find the entries of one kind of list. Pure.</summary>
/// <param name="Key">What <c>-rm</c> takes in place of the whole entry, as help shows it; null: only the whole entry.</param>
/// <param name="Removes">Whether a value of <c>-rm</c> names an entry.</param>
/// <param name="Replaces">Whether a value of <c>-add</c> takes the place of an entry.</param>
internal sealed record ListRules(string? Key, Func<string, string, bool> Removes, Func<string, string, bool> Replaces)
{
    public static ListRules Names { get; } = new(null, IsSameName, IsSameName);

    /// <summary><c>KEY=VALUE</c>, with one value for each key.</summary>
    public static ListRules Labels { get; } =
        new("KEY", (value, entry) => value == entry || value == Before('=', entry),
            (value, entry) => Before('=', value) == Before('=', entry));

    /// <summary>A check and its settings. The daemon knows which settings can be repeated.</summary>
    public static ListRules HealthSettings { get; } =
        new("KEY", (value, entry) => IsSetting(entry) && Labels.Removes(value, entry), string.Equals);

    /// <summary>An address with or without a prefix length, which <c>-rm</c> need not repeat.</summary>
    public static ListRules Addresses { get; } = new(null, IsSameAddress,
        (value, entry) => Prefixes.Parse(value) is { } prefix ? prefix.Equals(Prefixes.Parse(entry)) : value == entry);

    /// <summary><c>HOST[:PORT]</c>. Without a port, <c>-rm</c> names the host at any port.</summary>
    public static ListRules Hosts { get; } = new(null, (value, entry) => IsSameName(value, entry)
        || (PortSyntax.SplitHost(value, out _) is (var host, 0) && IsSameName(host, PortSyntax.SplitHost(entry, out _)?.Host ?? "")),
            IsSameName);

    public static ListRules FloatingVipPorts { get; } =
        new("PORT", NamesPort, (value, entry) => Mapping(value) is { } port && port == Mapping(entry));

    /// <summary>Publishing a port takes the place of its unpublished entry. A port's name is never dropped.</summary>
    public static ListRules ServicePorts { get; } = new("PORT", NamesPort, (value, entry) => (value.Contains('=') || !entry.Contains('='))
        && Mapping(value) is { } port && (port == Mapping(entry) || port with { Published = 0, On = null } == Mapping(entry)));

    /// <summary>A subject with settings after commas.</summary>
    public static ListRules WithSettings { get; } =
        new(null, (value, entry) => value == entry || value == Before(',', entry), string.Equals);

    /// <summary><c>[KEY=]VALUE</c>, with one value for each key and one without a key.</summary>
    public static ListRules Assignments(string key) => new(key,
        (value, entry) => value == entry || (value.Length > 0 && IsSameName(value, KeyOf(entry))),
        (value, entry) => IsSameName(KeyOf(value), KeyOf(entry)));

    private static string Before(char separator, string text) => text.Split(separator, 2)[0];

    // A path may contain '='.
    private static string KeyOf(string assignment) => assignment.Split('=', 2) is [[not '/', ..] key, _] ? key : "";

    public static bool IsSetting(string word) => word.Split('=', 2) is [var key, _] && key.All(char.IsAsciiLetter);

    private static bool IsSameName(string one, string other) => one.Equals(other, StringComparison.OrdinalIgnoreCase);

    private static bool IsSameAddress(string value, string entry) => Prefixes.ParseAddress(Before('/', value)) is { } address
        && address.Equals(Prefixes.ParseAddress(Before('/', entry)))
        && (value.Split('/') is not [_, var length] || entry.EndsWith($"/{length}", StringComparison.Ordinal));

    /// <summary>A bare port names every entry that begins with it, so 8080 names 8080:80.</summary>
    private static bool NamesPort(string value, string entry)
    {
        if (Mapping(value) is not { } wanted || Mapping(entry) is not { } port)
            return false;
        var isSamePort = wanted == port || (wanted.Published == 0
            && (wanted.Target, wanted.Count, wanted.Protocol) == (port.Published, port.Count, port.Protocol));
        return isSamePort && (PortSyntax.SplitService(value).Service is not { } service
            || $"{PortSyntax.SplitService(entry).Service}.".StartsWith($"{service}.", StringComparison.OrdinalIgnoreCase));
    }

    private static ServicePort? Mapping(string text) =>
        PortSyntax.Mapping(PortSyntax.SplitService(text).Mapping, out _) is { } port ? port with { Name = null } : null;
}
