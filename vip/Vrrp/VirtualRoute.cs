using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Vrrp;

/// <summary>A route that the Active Router has (keepalived's <c>virtual_routes</c>).</summary>
/// <param name="Gateway">Null: on the link.</param>
/// <param name="Interface">Null: the one that the addresses are on.</param>
/// <param name="Source">Of what the router itself sends there; null: the kernel chooses.</param>
/// <param name="Table">254: main.</param>
/// <param name="Metric">Null: the kernel's, 0 for IPv4 and 1024 for IPv6.</param>
public sealed record VirtualRoute(IPNetwork Destination, IPAddress? Gateway = null, string? Interface = null, IPAddress? Source = null,
    uint Table = Route.MainTable, uint? Metric = null)
{
    private const string Form =
        "write PREFIX[,via=ADDRESS][,interface=NAME][,source=ADDRESS][,table=N][,metric=N], such as 0.0.0.0/0,via=192.0.2.1,metric=50";

    /// <exception cref="FormatException">Says what is wrong, and after a semicolon how it is written.</exception>
    public static VirtualRoute Parse(string text)
    {
        var (first, settings) = RoutingText.Split(text, Form);
        var route = new VirtualRoute(RoutingText.Prefix(first, Form));
        foreach (var (name, value) in settings)
        {
            route = name switch
            {
                "via" => route with { Gateway = RoutingText.Address(value, route.Destination, Form) },
                "source" => route with { Source = RoutingText.Address(value, route.Destination, Form) },
                "interface" => route with { Interface = value },
                "table" => route with { Table = RoutingText.Table(value, Form) },
                "metric" => route with { Metric = RoutingText.Number(value, Form) },
                _ => throw new FormatException($"option '{name}' is unknown; {Form}"),
            };
        }
        return route;
    }

    /// <summary>As <see cref="Parse"/> reads it.</summary>
    public override string ToString() => string.Create(CultureInfo.InvariantCulture,
        $"{Destination}{(Gateway is null ? "" : $",via={Gateway}")}{(Interface is null ? "" : $",interface={Interface}")}" +
        $"{(Source is null ? "" : $",source={Source}")}{(Table == Route.MainTable ? "" : $",table={Table}")}" +
        $"{(Metric is null ? "" : $",metric={Metric}")}");
}

/// <summary>A routing rule that the Active Router has (keepalived's <c>virtual_rules</c>): what comes from, or goes to, a prefix is routed
/// by a table.</summary>
/// <param name="Priority">Lower ones are looked at first; the main table is at 32766.</param>
public sealed record VirtualRule(IPNetwork Prefix, bool IsSource, uint Table, uint Priority = VirtualRule.DefaultPriority)
{
    public const uint DefaultPriority = 1000;
    private const string Form =
        "write from:PREFIX,table=N[,priority=N] or to:PREFIX,table=N[,priority=N], such as from:192.0.2.100/32,table=100";

    /// <exception cref="FormatException">Says what is wrong, and after a semicolon how it is written.</exception>
    public static VirtualRule Parse(string text)
    {
        var (first, settings) = RoutingText.Split(text, Form);
        var isSource = first.StartsWith("from:", StringComparison.Ordinal);
        if (!isSource && !first.StartsWith("to:", StringComparison.Ordinal))
            throw new FormatException($"the rule does not begin with from: or to:; {Form}");
        var rule = new VirtualRule(RoutingText.Prefix(first[(first.IndexOf(':', StringComparison.Ordinal) + 1)..], Form), isSource,
            Table: 0);
        foreach (var (name, value) in settings)
        {
            rule = name switch
            {
                "table" => rule with { Table = RoutingText.Table(value, Form) },
                "priority" => rule with { Priority = RoutingText.Number(value, Form) },
                _ => throw new FormatException($"option '{name}' is unknown; {Form}"),
            };
        }
        if (rule.Table == 0)
            throw new FormatException($"the rule names no routing table; {Form}");
        return rule.Priority > 0 ? rule : throw new FormatException($"rule priority 0 is reserved for the local routing table; {Form}");
    }

    /// <summary>As <see cref="Parse"/> reads it.</summary>
    public override string ToString() => string.Create(CultureInfo.InvariantCulture,
        $"{(IsSource ? "from" : "to")}:{Prefix},table={Table}{(Priority == DefaultPriority ? "" : $",priority={Priority}")}");
}

/// <summary>What the texts of routes and rules have in common.</summary>
/// <remarks>Every exception ends with the form that the text should have.</remarks>
file static class RoutingText
{
    public static (string First, IEnumerable<(string Name, string Value)> Settings) Split(string text, string form)
    {
        var parts = text.Split(',');
        return (parts[0], parts.Skip(1).Select(part => part.Split('=', 2) is [var name, { Length: > 0 } value]
            ? (name, value)
            : throw new FormatException($"option '{part}' must have the form NAME=VALUE; {form}")));
    }

    public static IPNetwork Prefix(string text, string form)
    {
        var slash = text.IndexOf('/', StringComparison.Ordinal);
        return slash > 0 && IPNetwork.TryParse(text, out var prefix) && prefix.BaseAddress.Equals(Strict(text[..slash]))
            ? prefix
            : throw new FormatException($"'{text}' is not a network prefix such as 192.0.2.0/24 (host bits must be 0); {form}");
    }

    public static IPAddress Address(string text, IPNetwork of, string form) =>
        Strict(text) is { } address && address.AddressFamily == of.BaseAddress.AddressFamily
            ? address
            : throw new FormatException($"'{text}' is not an address of the same IP family as the prefix; {form}");

    public static uint Table(string text, string form) =>
        Number(text, form) is var table and > 0 and not 255
            ? table
            : throw new FormatException($"routing table {text} is reserved by the kernel; {form}");

    public static uint Number(string text, string form) =>
        uint.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            ? number
            : throw new FormatException($"'{text}' is not a number; {form}");

    // "1" would be 0.0.0.1.
    private static IPAddress? Strict(string text) =>
        IPAddress.TryParse(text, out var address) && (address.AddressFamily == AddressFamily.InterNetworkV6 || $"{address}" == text)
            ? address
            : null;
}
