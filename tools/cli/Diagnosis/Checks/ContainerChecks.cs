using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>This node's containers as clients: whether their own routes lead into the network, and whether their name server answers
/// them.</summary>
internal static class ContainerChecks
{
    private const int AtOnce = 32;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var containers = input.Networks.SelectMany(
            network => network.Local.Where(local => local is { Reading: not null, Endpoint.State: not EndpointState.Starting })
                .Select(local => (Network: network, local.Endpoint, Reading: local.Reading!))).ToList();
        // That a daemon which does not run answers nobody is said once.
        var asked = input.Node.Condition != DaemonCondition.Running ? []
            : containers.SelectMany(
                container => Resolvers(container.Endpoint, container.Network.Network)
                    .Select(server => (container.Endpoint, Server: server))).ToList();
        return
        [
            .. containers.Select(
                container => Route(container.Endpoint, container.Reading, container.Network.Network.Name,
                    Targets(input.Node, container.Network))).OfType<Diagnosed>(),
            .. SideBySide.Run(asked, container => Ask(container.Endpoint, container.Server, input.Node.Snapshot.ClusterDomain), AtOnce)
                .OfType<Diagnosed>().DistinctBy(found => found.Finding.Object),
        ];
    }

    /// <summary>A route of the container that takes addresses of the network away from it. Pure.</summary>
    public static Diagnosed? Route(Endpoint endpoint, NamespaceReading reading, string network, IReadOnlyList<IPAddress> targets)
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
                var netns = Path.GetFileName(endpoint.Netns);
                var type = route.Type == RouteType.Unicast ? "" : $"{Text.Word(route.Type)} ";
                return Diagnosed.Error("endpoint.route", endpoint.Name,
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

    /// <summary>Those of our resolvers that the container's resolv.conf names.</summary>
    private static IEnumerable<IPAddress> Resolvers(Endpoint endpoint, Network network) =>
        (ContainerFiles.ResolvConf(endpoint) ?? "").Split('\n')
            .Select(line => line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries))
            .Where(words => words is ["nameserver", _, ..]).Select(words => IPAddress.TryParse(words[1], out var address) ? address : null)
            .OfType<IPAddress>()
            .Where(address => address.Equals(network.Gateway4) || address.Equals(network.Gateway6));

    private static Diagnosed? Ask(Endpoint endpoint, IPAddress server, string domain)
    {
        try
        {
            using var netns = NamespaceReading.Open(endpoint.Netns);
            if (Attempt.Succeeds(timeout => DnsProbe.Ask(netns, null, server, domain, DnsProbe.Ns, timeout).Message is not null))
                return null;
        }
        catch (KernelException)
        {
            // It has ended meanwhile.
            return null;
        }
        var own = server.AddressFamily == AddressFamily.InterNetwork ? endpoint.Address4 : endpoint.Address6;
        var filter = own is null ? null : ContainerFilter.AgainstNames(endpoint, own, server);
        return Diagnosed.Error("endpoint.lookup", endpoint.Name,
            $"the container's DNS queries to {server} get no answer, although that server answers other clients",
            filter?.Rule, filter?.Remedy ?? "check the routes and firewall rules inside the container");
    }
}
