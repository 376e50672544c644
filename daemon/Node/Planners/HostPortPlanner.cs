using OverlayNet.Contracts;
using OverlayNet.Vip;

namespace OverlayNet.Daemon.Planners;

/// <summary>Which ports a container publishes on its own host through a network. Pure.</summary>
public static class HostPortPlanner
{
    /// <summary>An internal network has no link to the host, and publishes nothing, as with Docker.</summary>
    public static bool Publishes(Network network, Endpoint endpoint) => !network.Internal && endpoint.Labels.ContainsKey(HostPorts.Label);

    /// <returns>Always the same object for a container without ports, so that its plans compare as equal.</returns>
    public static IReadOnlyList<ContainerPort> Plan(Network network, Endpoint endpoint) => !Publishes(network, endpoint)
        ? Array.Empty<ContainerPort>()
        : [
            .. from ports in HostPorts.Of(endpoint)
               from offset in Enumerable.Range(0, ports.Count)
               select new ContainerPort(ports.Address, ports.Protocol.Number(),
                   (ushort)(ports.Published + offset), (ushort)(ports.Target + offset)),
        ];
}
