using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Registry;

/// <summary>Which subnets are free: those that overlap no network, no route or name server of a node, and no external backend.</summary>
internal static class SubnetAllocation
{
    private const int AutomaticLength = 24;
    private static readonly int AutomaticCount = 1 << (AutomaticLength - NetworkSettings.AutomaticRange.PrefixLength);

    /// <summary>
    /// The subnets to assign automatically, best first. Those under a summary route come last, and from the end of the range, because
    /// address plans fill from the start.
    /// </summary>
    public static IEnumerable<IPNetwork> FreeSubnets(Snapshot snapshot) =>
        Enumerable.Range(0, 2 * AutomaticCount).Select(rank => FreeCandidate(snapshot, rank)).OfType<IPNetwork>();

    /// <summary>The first of <see cref="FreeSubnets"/>.</summary>
    public static IPNetwork NextSubnet(RegistryState state)
    {
        for (; state.UnavailableSubnets < 2 * AutomaticCount; state.UnavailableSubnets++)
        {
            if (FreeCandidate(state.Snapshot, state.UnavailableSubnets) is { } subnet)
                return subnet;
        }
        throw Refuse.Conflict("subnet-exhausted", "subnet", null,
            $"every /24 of {NetworkSettings.AutomaticRange} overlaps a network or a node's route", "give a subnet with --subnet");
    }

    public static void CheckOverlap(Snapshot snapshot, IPNetwork subnet, bool allowOverlap)
    {
        var field = Prefixes.Bits(subnet.BaseAddress) == 32 ? "subnet" : "subnet6";
        if (FindHostRoute(snapshot, subnet, wider => allowOverlap || NetworkPrefix.IsSummary(wider)) is var (node, route))
            throw Refuse.Conflict("subnet-overlaps-host", field, subnet.ToString(),
                $"the subnet overlaps the existing route {route} on node '{node.Name}'",
                "choose a subnet that no node has a route to, or leave it out to have one assigned automatically" +
                (FindHostRoute(snapshot, subnet, _ => true) is null ? "; if that part of the route is unused, use --allow-overlap" : ""));
        if (snapshot.ExternalIn(subnet) is { } backend)
            throw Refuse.Conflict("subnet-overlaps-backend", field, subnet.ToString(),
                $"the subnet contains {backend.Name}, an external backend of service '{snapshot.Services[backend.ServiceId!].Name}'",
                "choose another subnet, or leave it out to have one assigned automatically");
        if (!allowOverlap && FindOverlap(snapshot, subnet) is var (network, other))
            throw Refuse.Conflict("subnet-overlap", field, subnet.ToString(), $"the subnet overlaps {other} of network '{network.Name}'",
                "choose another subnet, leave it out to have one assigned, or use --allow-overlap to keep both networks isolated");
        if (!allowOverlap && FindNameServer(snapshot, subnet) is var (user, server))
            throw Refuse.Conflict("subnet-overlaps-name-server", field, subnet.ToString(),
                $"the subnet contains {server}, a name server of node '{user.Name}', which could then no longer be reached",
                "choose another subnet, or leave it out to have one assigned; if that server is to run in this network, use --allow-overlap");
    }

    /// <summary>Containers could not reach a name server that has their gateway's address.</summary>
    public static void CheckGateway(Snapshot snapshot, IPAddress gateway)
    {
        if (FindNameServer(snapshot, NetworkPrefix.Only(gateway)) is var (node, _))
            throw Refuse.Conflict("gateway-is-name-server", Prefixes.Bits(gateway) == 32 ? "gateway" : "gateway6", gateway.ToString(),
                $"the address is a name server of node '{node.Name}'", "choose another gateway or subnet");
    }

    private static (Node Node, IPAddress Server)? FindNameServer(Snapshot snapshot, IPNetwork subnet) => (
        from node in snapshot.Nodes.Values
        from server in node.NameServers
        where subnet.Contains(server)
        select ((Node, IPAddress)?)(node, server)).FirstOrDefault();

    /// <returns>Null: the candidate of this rank is not free.</returns>
    private static IPNetwork? FreeCandidate(Snapshot snapshot, int rank)
    {
        var isPreferred = rank < AutomaticCount;
        var number = (uint)(isPreferred ? rank : (2 * AutomaticCount) - 1 - rank);
        var subnet = new IPNetwork(Prefixes.At(NetworkSettings.AutomaticRange, number << (32 - AutomaticLength)), AutomaticLength);
        return FindHostRoute(snapshot, subnet, isPreferred ? NetworkPrefix.IsDefaultRoute : NetworkPrefix.IsSummary) is null
            && FindOverlap(snapshot, subnet) is null && snapshot.ExternalIn(subnet) is null && FindNameServer(snapshot, subnet) is null
                ? subnet
                : null;
    }

    private static (Network Network, IPNetwork Subnet)? FindOverlap(Snapshot snapshot, IPNetwork subnet)
    {
        foreach (var network in snapshot.NetworksOverlapping(subnet))
        {
            foreach (var other in network.Subnets())
            {
                if (Prefixes.Overlap(subnet, other))
                    return (network, other);
            }
        }
        return null;
    }

    /// <param name="mayCover">Whether a route that is wider than the subnet is no obstacle.</param>
    private static (Node Node, IPNetwork Route)? FindHostRoute(Snapshot snapshot, IPNetwork subnet, Func<IPNetwork, bool> mayCover)
    {
        foreach (var node in snapshot.Nodes.Values)
        {
            foreach (var route in node.HostRoutes)
            {
                if (!NetworkPrefix.IsDefaultRoute(route) && Prefixes.Overlap(subnet, route)
                    && (route.PrefixLength >= subnet.PrefixLength || !mayCover(route) || node.IsLan(route)))
                    return (node, route);
            }
            if (new[] { node.Address, node.HostAddress }.FirstOrDefault(subnet.Contains) is { } own)
                return (node, NetworkPrefix.Only(own));
        }
        return null;
    }
}
