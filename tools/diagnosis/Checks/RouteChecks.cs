using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>The host's routes to the other nodes, as the kernel looks them up, and those that overlap a network.</summary>
internal static class RouteChecks
{
    private static readonly DoctorCheck Overlap = DoctorChecks.HostRouteOverlap;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        if (input.Node.Self is not { } self || input.Host.Having(self.HostAddress) is not { IsUp: true })
            return [];
        var routes = new RouteEvidence(ProbeNamespace.HostOf(input.Node), input.Node.Host, input.Host);
        // In a VRF, the address is local only in the VRF's table.
        if (!input.Host.Links.Any(link => link.Kind == "vrf")
            && routes.Lookup(new FlowTuple(self.HostAddress, self.HostAddress, FilteredPacket.Udp, 0, PacketDecoder.IanaVxlanPort))
                is { Route.Type: RouteType.Unicast } own)
            return [DoctorChecks.HostRoute.Diagnose(self.Name, $"this host does not route its own address {self.HostAddress} to itself",
                own.Text,
                "check 'ip rule' for the rule 'from all lookup local', and 'ip route show table local' for the address")
                .Concerning(Subjects.Node(self.Name))];
        return
            from node in input.OtherNodes
            let failure = routes.Lookup(new FlowTuple(self.HostAddress, node.Address, FilteredPacket.Udp, 0, PacketDecoder.IanaVxlanPort))
                .Failure
            where failure is not null
            select DoctorChecks.HostRoute.Diagnose(node.Name,
                $"this host cannot reach {node.Name} at {node.Address}: packets are {failure.Text}",
                null, failure.Remedy)
                .Concerning(Subjects.Node(node.Name));
    }

    /// <summary>Routes of the host that overlap a network on this node, or an encrypted one anywhere: every node guards those.</summary>
    public static IEnumerable<Diagnosed> Overlaps(CheckupInput input)
    {
        var ours = input.Host.Links.Where(link => link.Alias?.StartsWith("overlaynet:", StringComparison.Ordinal) == true)
            .Select(link => link.Index).ToHashSet();
        var local = input.Networks.Select(view => view.Network);
        return
            from network in local.UnionBy(input.Node.Snapshot.Networks.Where(network => network.Encrypted), network => network.Id)
            from subnet in network.Subnets()
            from route in input.Host.Routes
            where route is { Type: RouteType.Unicast, Destination.PrefixLength: > 0 } && !ours.Contains(route.Interface)
                && (route.Table == Route.MainTable || input.Node.Self?.HostRoutes.Contains(route.Destination) == true)
                && (route.Destination.Contains(subnet.BaseAddress) || subnet.Contains(route.Destination.BaseAddress))
            let found = Judge(input, network, subnet, route)
            where found is not null
            select found;
    }

    private static Diagnosed? Judge(CheckupInput input, Network network, IPNetwork subnet, Route route)
    {
        const string move = "re-create the network with another --subnet";
        var link = input.Host.NameOf(route.Interface);
        var overlap = $"the network's subnet {subnet} overlaps the host's route {route.Destination} on {link}";
        if (Kernel.NetworkPrefix.IsDefaultRoute(route.Destination))
            return null;
        if (input.Networks.All(view => view.Network.Id != network.Id))
            return Overlap.Diagnose(network.Name,
                $"{overlap}; the network is encrypted, so this host cannot reach those addresses outside it", null,
                $"if hosts outside the cluster have addresses in {subnet}, {move}");
        // A summary, such as 10.0.0.0/8 through a router or a VPN, does not say that anything has an address in the subnet.
        var isConnected = input.Host.Addresses.Any(entry => entry.Interface == route.Interface
            && entry.PrefixLength == route.Destination.PrefixLength && route.Destination.Contains(entry.Address));
        return !isConnected && route.Destination.PrefixLength < subnet.PrefixLength ? null
            : Overlap.Diagnose(network.Name, $"{overlap}, so containers cannot reach outside hosts that have such addresses",
                null,
                $"if they need to, {move}");
    }
}
