using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Contracts;

/// <summary>Reads port numbers, <c>HOST[:PORT]</c> and a service's <c>[NAME=][PUB:]TARGET[/PROTO]</c>.</summary>
public static class PortSyntax
{
    public const string MappingRemedy =
        "write [NAME=][PUB:]TARGET[/PROTO] with the protocol tcp or udp, such as 80, 8080:80, 53/udp or http=8080:80/tcp";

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
        var (numbers, protocol) = rest.Split('/', 2) is [var left, var right] ? (left, right) : (rest, "tcp");
        var ports = numbers.Split(':', 2);
        problem = name is not null && !IsName(name)
                ? $"'{name}' is not a port name (1-15 lower-case letters, digits and hyphens, at least one letter)"
            : protocol is not ("tcp" or "udp") ? $"'{protocol}' is not a supported protocol (tcp or udp)"
            : Array.Find(ports, port => Number(port) is null) is { } wrong ? NotANumber(wrong)
            : "";
        return problem.Length > 0 || Number(ports[^1]) is not { } target ? null : new ServicePort
        {
            Name = name,
            Protocol = protocol == "tcp" ? PortProtocol.Tcp : PortProtocol.Udp,
            Port = target,
            Target = target,
            Published = ports.Length == 2 ? Number(ports[0])!.Value : 0,
        };
    }

    // The runtime's parser also takes brackets and a port.
    private static bool IsIPv6(string text) =>
        !text.StartsWith('[') && IPAddress.TryParse(text, out var address) && address.AddressFamily == AddressFamily.InterNetworkV6;

    // Service names of RFC 6335 section 5.1: what SRV records have after the underscore.
    private static bool IsName(string name) =>
        name is [not '-', ..] and [.., not '-'] and { Length: <= 15 } && name.Any(char.IsAsciiLetter)
        && !name.AsSpan().ContainsAnyExcept("abcdefghijklmnopqrstuvwxyz0123456789-");
}
