using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Contracts;

/// <summary>Reads port numbers, <c>HOST[:PORT]</c> and a service's <c>[NAME=][PUB:]TARGET[/PROTO]</c>.</summary>
public static class PortSyntax
{
    private static readonly IPNetwork Multicast4 = IPNetwork.Parse("224.0.0.0/4");

    public const string MappingRemedy =
        "write [NAME=][PUB:]TARGET[/PROTO] with the protocol tcp or udp, such as 80, 8080:80, 53/udp or http=8080:80/tcp; " +
        "PUB may follow an address or subnet (127.0.0.1:8080:80), and ports may be ranges (5000-5099:5000-5099)";

    /// <returns>Null: not a number from 1 to 65535.</returns>
    public static int? Number(string? text) =>
        ushort.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var port) && port > 0 ? port : null;

    /// <summary>Says why <see cref="Number"/> refused a text.</summary>
    public static string NotANumber(string text) => $"'{text}' is not a port number (1-65535)";

    /// <summary>Splits <c>HOST</c>, <c>HOST:PORT</c>, <c>[IPV6]</c>, <c>[IPV6]:PORT</c> or a bare IPv6 address.</summary>
    /// <returns>The host without brackets, which the caller checks, and the port or 0. Null: see the problem.</returns>
    public static (string Host, int Port)? SplitHost(string text, out string problem)
    {
        var colon = text.EndsWith(']') || IsIPv6(text) ? -1 : text.LastIndexOf(':');
        var (host, port) = colon < 0 ? (text, 0) : (text[..colon], Number(text[(colon + 1)..]));
        var inBrackets = host is ['[', .., ']'];
        problem = port is null ? NotANumber(text[(colon + 1)..])
            : inBrackets && !IsIPv6(host[1..^1]) ? $"'{host}' is not an IPv6 address"
            : "";
        return problem.Length > 0 ? null : (inBrackets ? host[1..^1] : host, port!.Value);
    }

    /// <summary>Reads <c>[NAME=][PUB:]TARGET[/PROTO]</c>.</summary>
    /// <returns>Null: see the problem.</returns>
    public static ServicePort? Mapping(string text, out string problem)
    {
        var (name, rest) = text.Split('=', 2) is [var before, var after] ? (before, after) : (null, text);
        // A subnet has a slash too, but a colon follows it.
        var slash = rest.IndexOf('/', rest.LastIndexOf(':') + 1);
        var (parts, protocol) = ((slash < 0 ? rest : rest[..slash]).Split(':'), slash < 0 ? "tcp" : rest[(slash + 1)..]);
        var (address, ports) = parts.Length > 2 ? (string.Join(':', parts[..^2]), parts[^2..]) : (null, parts);
        var on = address is null ? null : ParseScope(address);
        problem = name is not null && !IsName(name)
                ? $"'{name}' is not a port name (1-15 lower-case letters, digits and hyphens, at least one letter)"
            : protocol is not ("tcp" or "udp") ? $"'{protocol}' is not a supported protocol (tcp or udp)"
            : address is not null && on is null ? $"'{address}' is not an IPv4 address, an IPv6 address in brackets, or a subnet"
            : on?.BaseAddress is { } first && (first.IsIPv6Multicast || Multicast4.Contains(first))
                ? $"'{address}' is a multicast address, which no node has"
            : Array.Find(ports, port => ParseRange(port) is null) is { } wrong ? NotANumber(wrong)
            : ParseRange(ports[0])?.Count != ParseRange(ports[^1])?.Count ? "the published and the target range differ in length"
            : name is not null && ParseRange(ports[0])?.Count > 1 ? "a range has no DNS SRV record, so it cannot have a name"
            : "";
        return problem.Length > 0 || ParseRange(ports[^1]) is not { } target ? null : new ServicePort
        {
            Name = name,
            Protocol = protocol == "tcp" ? PortProtocol.Tcp : PortProtocol.Udp,
            Port = target.First,
            Target = target.First,
            Further = target.Count - 1,
            Published = ports.Length == 2 ? ParseRange(ports[0])!.Value.First : 0,
            On = on,
        };
    }

    /// <summary>Splits a floating VIP's <c>PORT[@SERVICE]</c>.</summary>
    public static (string Mapping, string? Service) SplitService(string text) =>
        text.Split('@', 2) is [var mapping, var service] ? (mapping, service) : (text, null);

    /// <summary>Reads <c>PORT</c> or <c>FIRST-LAST</c>.</summary>
    public static (int First, int Count)? ParseRange(string text) =>
        text.Split('-', 2) is var ends && Number(ends[0]) is { } first && Number(ends[^1]) is { } last && last >= first
            ? (first, last - first + 1)
            : null;

    private static IPNetwork? ParseScope(string text)
    {
        var (inBrackets, parts) = text is ['[', .. var inner, ']'] ? (true, inner.Split('/')) : (false, text.Split('/'));
        // The runtime's parser also takes "80", "1.2" and zones.
        if (!IPAddress.TryParse(parts[0], out var address) || address.IsIPv4MappedToIPv6
            || (inBrackets ? !IsIPv6(parts[0]) || parts[0].Contains('%') : IsIPv6(parts[0]) || $"{address}" != parts[0]))
            return null;
        return parts.Length == 1 ? PortText.ScopeOf(address)
            : IPNetwork.TryParse(string.Join('/', parts), out var prefix) && prefix.BaseAddress.Equals(address) ? prefix
            : null;
    }

    // The runtime's parser also takes brackets and a port.
    private static bool IsIPv6(string text) =>
        !text.StartsWith('[') && IPAddress.TryParse(text, out var address) && address.AddressFamily == AddressFamily.InterNetworkV6;

    // Service names of RFC 6335 section 5.1: what SRV records have after the underscore.
    private static bool IsName(string name) =>
        name is [not '-', ..] and [.., not '-'] and { Length: <= 15 } && name.Any(char.IsAsciiLetter)
        && !name.AsSpan().ContainsAnyExcept("abcdefghijklmnopqrstuvwxyz0123456789-");
}
