using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Decides which published ports move to a service, and which stay with Docker because a service would change their
/// meaning.</summary>
/// <param name="foreign">The cluster's services that do not belong to the application.</param>
internal sealed class PortPublishing(IReadOnlyList<SourceService> services, IEnumerable<Service> foreign, int maxPorts, Imported into,
    List<Problem> problems)
{
    private const int DnsPort = 53;
    private const string AllIPv4 = "0.0.0.0", AllIPv6 = "::", AnyAddress = "*";
    private readonly HashSet<string> _notedNetworks = [];

    // Each port is under its protocol and address, and under its protocol and AnyAddress.
    private readonly Dictionary<(string Protocol, string Address), RangeIndex<(SourceService Service, SourcePort Port)>> _own = (
        from service in services
        from port in service.Ports.DistinctBy(port => $"{port}")
        where port.Published is not null
        from address in new[] { port.IsOnAllAddresses ? AllIPv4 : port.Address!, AnyAddress }
        group (service, port) by (port.Protocol, address)).ToDictionary(
            same => same.Key,
            same => new RangeIndex<(SourceService Service, SourcePort Port)>(same, one => [one.Port.Published!.Value.Numbers]));

    private readonly RangeIndex<(Service Service, ServicePort Port)> _foreign = new(
        from service in foreign from port in service.Ports where port.Published != 0 select (service, port),
        one => [new SourcePortRange(one.Port.Published, one.Port.Published + one.Port.Count - 1).Numbers]);

    private readonly ILookup<(SourceService, SourcePortRange?, string), string> _wildcards = (
        from service in services
        from port in service.Ports
        where port.IsOnAllAddresses
        select (Key: (service, port.Published, port.TargetSpec), port.Address)).Distinct().ToLookup(one => one.Key, one => one.Address);

    /// <param name="entry">The network that ports are published through; null: the service is only on internal networks.</param>
    public (List<SourcePort> Moved, List<SourcePort> Kept, bool IsHostMode) Split(SourceService service, ConvertedNetwork? entry)
    {
        var obstacles = service.Ports.Select(port => (Port: port, Obstacle: Obstacle(service, port, entry))).ToList();
        // A service has one mode for all its ports, and needs a service VIP to publish them on every node.
        var isHostMode = service.IsDnsrr
            || obstacles.TrueForAll(one => one.Obstacle is not null || one.Port.IsHostMode || IsLoopback(one.Port));
        var (moved, kept) = (new List<SourcePort>(), new List<SourcePort>());
        foreach (var (port, found) in obstacles)
        {
            var obstacle = found ?? (port.IsHostMode && !isHostMode ? "it has mode host, and other ports of the service do not"
                : moved.Count == maxPorts ? $"a service has at most {maxPorts} ports"
                : null);
            (obstacle is null ? moved : kept).Add(port);
            // A deployment would close the port that the service has now, and open one that never gets traffic.
            if (into.IsDeployment && Holder(port) is not null)
                problems.Add(new(port.Place, $"service '{service.Name}' cannot have port {port}, because {obstacle}", Remedy(port)));
            else if (obstacle is not null)
                into.Note(port.Place, $"port {port} of service '{service.Name}' stays with Docker, because {obstacle}",
                    Remedy(port));
        }
        foreach (var port in moved.Where(port => !isHostMode && IsLoopback(port)))
            into.Note(port.Place, $"port {port} of service '{service.Name}' answers on the loopback address of every node",
                "to reach one particular container, use its own name or address from the host");
        if (entry is { HasIPv6: false } && moved.Find(port => port.Address is null or AllIPv6) is { } first
            && _notedNetworks.Add(entry.Name))
            into.Note(first.Place, $"ports that are published through network '{entry.Name}' answer on the hosts' IPv4 addresses only",
                "if clients connect over IPv6, enable IPv6 on the network before you apply the file");
        return (moved.ConvertAll(port => port with { Address = ScopeOf(service, port, entry!) }), kept, isHostMode && moved.Count > 0);
    }

    /// <summary>Such a port is meant for the container's own host, as one in host mode is.</summary>
    private static bool IsLoopback(SourcePort port) => IPAddress.TryParse(port.Address, out var address) && IPAddress.IsLoopback(address);

    private string Remedy(SourcePort port) =>
        Holder(port) is not null ? "choose another host port: that service gets this port's traffic on every node"
        : port is { IsOnAllAddresses: true, Published: { } range } && range.Contains(DnsPort)
            ? $"limit the mapping (-p {port}) to one address of the host, as in 192.0.2.1:53:53; otherwise the container does not " +
                "start, because the node's resolver has port 53 on 169.254.53.53"
            : $"keep it in the container's ports (-p {port}), where it applies to the container's own host";

    private (Service Service, int Port)? Holder(SourcePort port) =>
        port.Published is { } range && PortSyntax.Mapping($"{port}", out _) is { } mapping
        && _foreign.Overlapping(range.Numbers).FirstOrDefault(used => mapping.Overlaps(used.Port)) is ({ } service, var held)
            ? (service, Math.Max(held.Published, range.First))
            : null;

    /// <summary>The address that the service publishes a port on; null: on all that the network can serve.</summary>
    private string? ScopeOf(SourceService service, SourcePort port, ConvertedNetwork entry) => port.IsOnAllAddresses
        && ((port.Address == AllIPv4 && !entry.HasIPv6) || _wildcards[(service, port.Published, port.TargetSpec)].Count() > 1)
            ? null
            : port.Address;

    private string? Obstacle(SourceService service, SourcePort port, ConvertedNetwork? entry)
    {
        if (Holder(port) is var (holder, number))
            return $"the cluster's service '{holder.Name}' publishes port {number}";
        if (port.Published is not { } published)
            return "Docker chooses its host port";
        if (published.Count != port.Target.Count)
            return "Docker chooses its host port from the range";
        if (port.Protocol is not ("tcp" or "udp"))
            return "a service publishes only TCP and UDP ports";
        if (PortSyntax.Mapping($"{port}", out var problem) is null)
            return problem;
        if (entry is null)
            return "the service is only on internal networks";
        if (!entry.HasIPv6 && ScopeOf(service, port, entry)?.Contains(':', StringComparison.Ordinal) == true)
            return $"network '{entry.Name}' has no IPv6";
        // Entries for one mapping in IPv4 and in IPv6 are no conflict, and neither are entries on two different addresses.
        string[] rivals = port.IsOnAllAddresses ? [AnyAddress] : [AllIPv4, port.Address!];
        return rivals.SelectMany(address => _own.GetValueOrDefault((port.Protocol, address))?.Overlapping(published.Numbers) ?? [])
            .Any(used => used.Service != service
                || (used.Port.IsOnAllAddresses, used.Port.Published, used.Port.Target) != (port.IsOnAllAddresses, published, port.Target))
            ? $"another entry also publishes port {published}"
            : null;
    }
}
