using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Whether the routes of this node's containers lead into their networks.</summary>
internal static class ContainerChecks
{
    public static IEnumerable<Diagnosed> Run(CheckupInput input) => SideBySide.Run(
        [
            .. from network in input.Networks
               let targets = Targets(input.Node, network)
               from local in network.Local
               where local is { Reading: not null, Endpoint.State: not EndpointState.Starting }
               select (local.Endpoint, Reading: local.Reading!, Network: network.Network.Name, Targets: targets),
        ], one => Route(one.Endpoint, one.Reading, one.Network, one.Targets), ServiceChecks.AtOnce).OfType<Diagnosed>();

    /// <summary>A route of the container that takes addresses of the network away from it, so that they do not answer.</summary>
    private static Diagnosed? Route(Endpoint endpoint, NamespaceReading reading, string network, IReadOnlyList<IPAddress> targets)
    {
        foreach (var own in new[] { endpoint.Address4, endpoint.Address6 }.OfType<IPAddress>())
        {
            if (reading.Having(own) is not { } attached)
                continue;
            foreach (var target in targets.Where(target => target.AddressFamily == own.AddressFamily && !target.Equals(own)))
            {
                // Of several next hops, or none, the interface is not known here.
                if (reading.RouteTo(target) is not { } route
                    || (route.Type == RouteType.Unicast && (route.Interface == 0 || route.Interface == attached.Index)))
                    continue;
                using var inside = NamespaceReading.Open(endpoint.Netns);
                if (Attempt.Echo(inside, NamespaceSocket.AnyLike(target), target, ProbeSender.EchoBytes))
                    continue;
                var netns = Path.GetFileName(endpoint.Netns);
                var type = route.Type == RouteType.Unicast ? "" : $"{Text.Word(route.Type)} ";
                return DoctorChecks.EndpointRoute.Diagnose(endpoint.Name,
                    $"the container cannot reach {target} in network {network}: " +
                        $"its route {type}{route.Destination} overrides the network's route",
                    route.Interface == 0 ? null
                        : $"the route uses {reading.NameOf(route.Interface)}, but the network is on {attached.Name}",
                    $"ip -n {netns} route del {type}{route.Destination}");
            }
        }
        return null;
    }

    /// <summary>The gateway, other containers, and VIPs, but for those that eBPF translates before a route is looked up.</summary>
    private static List<IPAddress> Targets(NodeView node, NetworkView network) =>
    [
        .. new[] { network.Network.Gateway4, network.Network.Gateway6 }
            .Concat(network.Local.Select(local => local.Endpoint).Concat(network.Remote).Where(
                endpoint => endpoint.Kind == EndpointKind.Container).SelectMany(endpoint => new[] { endpoint.Address4, endpoint.Address6 }))
            .Concat(node.Snapshot.Services.Where(
                service => service.NetworkId == network.Network.Id
                    && node.Status?.BalancerOf(service, network.Network.Name)?.Contains("ebpf", StringComparison.Ordinal) == false)
                    .SelectMany(service => new[] { service.Vip4, service.Vip6 }))
            .OfType<IPAddress>(),
    ];
}
