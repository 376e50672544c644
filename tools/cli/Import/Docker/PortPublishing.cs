using OverlayNet.Contracts;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Decides which published ports move to a service, and which stay with Docker because a service would change their
/// meaning.</summary>
/// <param name="foreign">The cluster's services that do not belong to the application.</param>
internal sealed class PortPublishing(IReadOnlyList<SourceService> services, IEnumerable<Service> foreign, int maxPorts, Imported into)
{
    private const int DnsPort = 53;

    /// <param name="canPublish">The service is on a network that is not internal.</param>
    public (List<SourcePort> Moved, List<SourcePort> Kept, bool IsHostMode) Split(SourceService service, bool canPublish)
    {
        var obstacles = service.Ports.Select(port => (Port: port, Obstacle: Obstacle(service, port, canPublish))).ToList();
        // A service has one mode for all its ports, and needs a service VIP to publish them on every node.
        var isHostMode = service.IsDnsrr || obstacles.TrueForAll(entry => entry.Obstacle is not null || entry.Port.IsHostMode);
        var (moved, kept) = (new List<SourcePort>(), new List<SourcePort>());
        foreach (var (port, found) in obstacles)
        {
            var obstacle = found ?? (port.IsHostMode && !isHostMode ? "it has mode host, and other ports of the service do not"
                : moved.Count == maxPorts ? $"a service has at most {maxPorts} ports"
                : null);
            (obstacle is null ? moved : kept).Add(port);
            if (obstacle is not null)
                into.Note(port.Place, $"port {port} of service '{service.Name}' stays with Docker, because {obstacle}",
                    Holder(port) is null
                        ? $"keep it in the container's ports (-p {port}), where it applies to the container's own host"
                        : "choose another host port: that service gets this port's traffic on every node");
        }
        return (moved, kept, isHostMode && moved.Count > 0);
    }

    private (Service Service, int Port)? Holder(SourcePort port) => (
        from other in foreign
        from used in other.Ports
        where port.Published is { } range && used.Published >= range.First && used.Published < range.First + range.Count
            && port.Protocol == (used.Protocol == PortProtocol.Udp ? "udp" : "tcp")
        select ((Service, int)?)(other, used.Published)).FirstOrDefault();

    private string? Obstacle(SourceService service, SourcePort port, bool canPublish)
    {
        if (Holder(port) is var (holder, number))
            return $"the cluster's service '{holder.Name}' publishes port {number}";
        if (!port.IsOnAllAddresses)
            return $"a service cannot publish on {port.Address} alone";
        if (port.Published is not { } published)
            return "Docker chooses its host port";
        if (published.Count > 1)
            return "a service cannot publish a port range";
        if (port.Protocol is not ("tcp" or "udp"))
            return "a service publishes only TCP and UDP ports";
        if (published.First == DnsPort)
            return "a service cannot publish port 53";
        if (!canPublish)
            return "the service is only on internal networks";
        // A service would take the port on every address of every node. IPv4 and IPv6 entries for one mapping are no conflict.
        return services.Any(other => other.Ports.Any(used => used.Protocol == port.Protocol && used.Published?.Overlaps(published) == true
            && !(other == service && used.IsOnAllAddresses && used.Published == published && used.Target == port.Target)))
            ? $"another entry also publishes port {published}"
            : null;
    }
}
