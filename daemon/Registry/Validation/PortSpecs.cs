using System.Globalization;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Service ports as people write them: <c>[name=][PUB:]TARGET[/PROTO]</c>.</summary>
/// <remarks>
/// As in Swarm, <c>8080:80</c> publishes 8080 on the nodes; inside the network the VIP answers on the target port, 80. A further published
/// port that leads to the same target has a port of its own at the VIP as well, its published one when that is free.
/// </remarks>
public static class PortSpecs
{
    private const string Remedy = "write [NAME=][PUBLISHED:]TARGET[/tcp|udp], such as 80, 8080:80, 53/udp or http=8080:80/tcp";

    /// <exception cref="RegistryException">A port is malformed, or two collide.</exception>
    public static IReadOnlyList<ServicePort> Parse(IReadOnlyList<string>? specs, PublishMode mode)
    {
        Limits.Check("ports", specs?.Count ?? 0, Limits.Ports, "ports");
        var ports = new List<ServicePort>();
        var first = new Dictionary<(PortProtocol, int Target), ServicePort>();
        var (published, names) = (new HashSet<(PortProtocol, int)>(), new HashSet<(PortProtocol, string)>());
        foreach (var spec in specs ?? [])
        {
            var port = Parse(spec, mode);
            var target = (port.Protocol, port.Target);
            if (!first.TryAdd(target, port) && (first[target].Published == 0 || port.Published == 0))
                throw Refuse.Invalid("duplicate-port", "ports", spec, "the service already has this port", "list each port once");
            if (port.Published != 0 && !published.Add((port.Protocol, port.Published)))
                throw Refuse.Invalid("duplicate-port", "ports", spec, $"port {port.Published} is published twice",
                    "publish each port once");
            if (port.Name is not null && !names.Add((port.Protocol, port.Name)))
                throw Refuse.Invalid("duplicate-port", "ports", spec, "the service already has a port with this name",
                    "give each port a different name");
            ports.Add(port);
        }
        return Distinct(ports);
    }

    /// <summary>Each port of the VIP leads to one target; the first that names a target keeps its number.</summary>
    private static List<ServicePort> Distinct(List<ServicePort> ports)
    {
        var taken = ports.Select(port => (port.Protocol, port.Port)).ToHashSet();
        var seen = new HashSet<(PortProtocol, int)>();
        return ports.ConvertAll(port =>
        {
            if (seen.Add((port.Protocol, port.Port)))
                return port;
            var free = port.Published;
            while (!taken.Add((port.Protocol, free)))
                free = free == 1 ? ushort.MaxValue : free - 1;
            return port with { Port = free };
        });
    }

    /// <exception cref="RegistryException">It is malformed.</exception>
    public static ServicePort Parse(string? spec, PublishMode mode)
    {
        var rest = spec ?? "";
        string? name = null;
        if (rest.IndexOf('=', StringComparison.Ordinal) is var equals and >= 0)
        {
            name = Name(spec!, rest[..equals]);
            rest = rest[(equals + 1)..];
        }
        var protocol = PortProtocol.Tcp;
        if (rest.IndexOf('/', StringComparison.Ordinal) is var slash and >= 0)
        {
            protocol = rest[(slash + 1)..] switch
            {
                "tcp" => PortProtocol.Tcp,
                "udp" => PortProtocol.Udp,
                var other => throw Malformed(spec, $"'{other}' is not a supported protocol (tcp or udp)"),
            };
            rest = rest[..slash];
        }
        var published = 0;
        if (rest.IndexOf(':', StringComparison.Ordinal) is var colon and >= 0)
        {
            published = Number(spec, rest[..colon]);
            rest = rest[(colon + 1)..];
        }
        var target = Number(spec, rest);
        return new ServicePort
        {
            Name = name,
            Protocol = protocol,
            Port = target,
            Target = target,
            Published = published,
            Mode = mode,
        };
    }

    // Service names of RFC 6335 section 5.1: what SRV records have after the underscore.
    private static string Name(string spec, string name)
    {
        if (name.Length is 0 or > 15 || name.AsSpan().ContainsAnyExcept("abcdefghijklmnopqrstuvwxyz0123456789-")
            || name[0] == '-' || name[^1] == '-' || !name.Any(char.IsAsciiLetter))
            throw Malformed(spec, $"'{name}' is not a port name (1-15 lower-case letters, digits and hyphens, at least one letter)");
        return name;
    }

    private static int Number(string? spec, string text)
    {
        if (!int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number) || number is < 1 or > ushort.MaxValue)
            throw Malformed(spec, $"'{text}' is not a port number (1-65535)");
        return number;
    }

    private static RegistryException Malformed(string? spec, string problem) =>
        Refuse.Invalid("invalid-port", "ports", spec ?? "", problem, Remedy);
}
