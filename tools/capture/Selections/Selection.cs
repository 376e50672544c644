using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Selections;

/// <summary>The packets of one object, which it follows by ID and, once that is gone, by name. Not thread-safe.</summary>
internal abstract class Selection
{
    protected const string VrrpFilter = "ip proto 112 or ip6 proto 112 or ip proto 51";

    public abstract CaptureScope ScopeIn(ClusterView view);

    public abstract bool Contains(in CapturedPacket captured, ClusterView view);

    /// <param name="isHost">Whether an address that the registry does not list is a node's.</param>
    /// <exception cref="CommandFailure">There is no such object.</exception>
    public static Selection Of(CaptureTarget target, ClusterView view, string nodeId, Func<IPAddress, bool> isHost)
    {
        var all = view.Snapshot;
        if (target.Endpoint is { } endpointName)
        {
            var endpoint = Find(all.Endpoints, "endpoint", endpointName, one => one.Id, one => one.Name);
            return new EndpointSelection(endpoint, new NetworkSelection(view.Network(endpoint.NetworkId)!), nodeId);
        }
        if (target.Network is { } networkName)
            return new NetworkSelection(Find(all.Networks, "network", networkName, one => one.Id, one => one.Name));
        var service = target.Service is { } serviceName ? Find(all.Services, "service", serviceName, one => one.Id, one => one.Name)
            : target.Vip is { } address ? view.ServicesAt[address].MaxBy(one => HasEndpointsOn(view, one.NetworkId, nodeId))
            : null;
        if (service is not null)
            return new ServiceSelection(service, new NetworkSelection(view.Network(service.NetworkId)!), nodeId, isHost);
        if (target.Vip is { } vip)
            return new FloatingVipSelection(vip, nodeId);
        return new NodeSelection(target.Node is { } name ? Find(all.Nodes, "node", name, one => one.Id, one => one.Name) : null, nodeId);
    }

    public static bool HasEndpointsOn(ClusterView view, string networkId, string nodeId) =>
        view.Snapshot.Endpoints.Any(endpoint => endpoint.NetworkId == networkId && endpoint.NodeId == nodeId);

    /// <summary>Whether a packet is from, to or about an address: ARP, neighbour discovery and ICMP errors are about one.</summary>
    protected static bool Mentions(DecodedPacket packet, Func<IPAddress, bool> isWanted) =>
        packet.Arp is { } arp ? isWanted(arp.Sender) || isWanted(arp.Target)
        : packet.Ip is { } ip && (isWanted(ip.Source) || isWanted(ip.Destination) || (packet.Icmp?.Target is { } target && isWanted(target))
            || (packet.Quoted is { } quoted && Mentions(quoted, isWanted)));

    private static T Find<T>(IReadOnlyList<T> all, string noun, string reference, Func<T, string> id, Func<T, string> name)
    {
        var found = all.Where(x => name(x) == reference).ToList();
        if (found.Count == 0)
            found = [.. all.Where(x => id(x).StartsWith(reference, StringComparison.Ordinal))];
        return found.Count switch
        {
            1 => found[0],
            0 => throw new CommandFailure(ExitCodes.BadInput, $"there is no {noun} '{reference}'", $"see 'overlaynet {noun} ls'"),
            _ => throw new CommandFailure(ExitCodes.BadInput,
                $"'{reference}' matches {Text.Number(found.Count)} {noun}s: " +
                    string.Join(", ", found.Select(x => $"{name(x)} ({Text.ShortId(id(x))})")), "use a longer id prefix"),
        };
    }
}
