using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Reads a service's list of ports and checks them against each other.</summary>
/// <remarks>
/// As in Swarm, <c>8080:80</c> publishes 8080 on the nodes; inside the network the VIP answers on the target port, 80. A further published
/// port that leads to the same target has a port of its own at the VIP as well, its published one when that is free.
/// </remarks>
public static class PortSpecs
{
    /// <exception cref="RegistryException">A port is malformed, or two collide.</exception>
    public static IReadOnlyList<ServicePort> Parse(IReadOnlyList<string>? specs, PublishMode mode)
    {
        Limits.Check("ports", specs?.Count ?? 0, Limits.Ports, "ports");
        var ports = new List<ServicePort>();
        var first = new Dictionary<(PortProtocol, int Target), ServicePort>();
        var names = new HashSet<(PortProtocol, string)>();
        var (singles, ranges) = (new HashSet<(PortProtocol, int Published)>(), new List<ServicePort>());
        foreach (var spec in specs ?? [])
        {
            var port = Parse(spec, mode);
            var target = (port.Protocol, port.Target);
            if (port.Count == 1 && !first.TryAdd(target, port) && (first[target].Published == 0 || port.Published == 0))
                throw Refuse.Invalid("duplicate-port", "ports", spec, "the service already has this port", "list each port once");
            // A single port with a new number can overlap only a range.
            var rivals = port.Count == 1 && singles.Add((port.Protocol, port.Published)) ? ranges : ports;
            if (port.Published != 0 && rivals.Find(port.Overlaps) is { } other)
                throw Refuse.Invalid("duplicate-port", "ports", spec,
                    $"port {Math.Max(port.Published, other.Published)} is published twice",
                    "publish each port once");
            if (port.On is { } on && NodeResolver.Reserved([]).Any(resolver => PortText.ScopeOf(resolver.Address) == on
                && resolver.Port >= port.Published && resolver.Port < port.Published + port.Count))
                throw Refuse.Invalid("invalid-port", "ports", spec, "this address and port belong to the host's DNS resolver",
                    "publish the port on another address, or leave the address out");
            if (port.Name is not null && !names.Add((port.Protocol, port.Name)))
                throw Refuse.Invalid("duplicate-port", "ports", spec, "the service already has a port with this name",
                    "give each port a different name");
            ports.Add(port);
            if (port.Count > 1)
                ranges.Add(port);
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
            if (port.Count > 1 || seen.Add((port.Protocol, port.Port)))
                return port;
            var free = port.Published;
            while (!taken.Add((port.Protocol, free)))
                free = free == 1 ? ushort.MaxValue : free - 1;
            return port with { Port = free };
        });
    }

    /// <exception cref="RegistryException">It is malformed.</exception>
    public static ServicePort Parse(string? spec, PublishMode mode) => PortSyntax.Mapping(spec ?? "", out var problem) is { } port
        ? port with { Mode = mode }
        : throw Refuse.Invalid("invalid-port", "ports", spec ?? "", problem, PortSyntax.MappingRemedy);
}
