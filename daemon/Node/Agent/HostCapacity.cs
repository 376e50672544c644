using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Agent;

/// <summary>Refuses a container that this node's kernel cannot take, before anything is stored. Pure.</summary>
internal static class HostCapacity
{
    /// <exception cref="RegistryException">The network's bridge is full, or the container needs IPv6 and the kernel has none.</exception>
    public static void Check(Snapshot snapshot, Node node, EndpointCreateRequest request, bool hasIPv6)
    {
        if (snapshot.Find(Kinds.Network, request.Network).Value is not { } network)
            return;
        var noIPv6 = $"IPv6 is disabled in the kernel of node '{node.Name}' (ipv6.disable=1)";
        if (!hasIPv6 && network.Subnet4 is null)
            throw Refuse.Invalid("ipv6-disabled", "network", network.Name, $"the network has only an IPv6 subnet, and {noIPv6}",
                "use another node or a network with an IPv4 subnet, or boot this host without that kernel argument");
        if (!hasIPv6 && request.Ip6 is { Length: > 0 })
            throw Refuse.Invalid("ipv6-disabled", "ip6", request.Ip6, noIPv6, "leave the IPv6 address out, or use another node");
        if (snapshot.EndpointsOf(node).Count(one => one.NetworkId == network.Id && one.Kind == EndpointKind.Container
            && one.Id != request.Id) >= BridgePorts.MaxContainers)
            throw Refuse.Conflict("bridge-full", "network", network.Name, BridgePorts.Full, BridgePorts.Remedy);
    }
}
