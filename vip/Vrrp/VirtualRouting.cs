using System.Net;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Vrrp;

/// <summary>
/// The routes and rules of one virtual router in the kernel, there while it is Active. They are marked as those of virtual routers, so that
/// a successor finds what a killed process left. Not thread-safe.
/// </summary>
public sealed class VirtualRouting
{
    private readonly RouteRoutes _routes;
    private readonly RouteRules _rules;
    private readonly RouteLinks _links;
    private readonly RouteAddresses _addresses;
    private readonly int _link;
    private readonly HashSet<Route> _ownRoutes = [];
    private readonly HashSet<RoutingRule> _ownRules = [];

    /// <param name="link">Index of the link of routes that name none.</param>
    internal VirtualRouting(NetlinkSocket socket, int link) => (_routes, _rules, _links, _addresses, _link) =
        (new RouteRoutes(socket), new RouteRules(socket), new RouteLinks(socket), new RouteAddresses(socket), link);

    /// <summary>Makes these there, and no others of this router.</summary>
    /// <returns>What cannot be there, and what to do about it.</returns>
    public IReadOnlyList<string> Set(IReadOnlyList<VirtualRoute> routes, IReadOnlyList<VirtualRule> rules)
    {
        var resolved = Resolve(routes);
        var (wantedRoutes, wantedRules) = (resolved.OfType<Route>().ToHashSet(), rules.Select(Of).ToHashSet());
        List<string> problems = [.. routes.Where((_, index) => resolved[index] is null)
            .Select(route => $"route {route}: there is no interface {route.Interface}; specify an interface that exists on every node")];
        foreach (var gone in _ownRoutes.Except(wantedRoutes).ToList())
        {
            DeleteIfThere(_routes.Delete, gone);
            _ownRoutes.Remove(gone);
        }
        foreach (var gone in _ownRules.Except(wantedRules).ToList())
        {
            DeleteIfThere(_rules.Delete, gone);
            _ownRules.Remove(gone);
        }
        problems.AddRange(wantedRoutes.Select(Add).Concat(wantedRules.Select(Add)).OfType<string>());
        return problems;
    }

    /// <summary>Takes over what the previous router added.</summary>
    internal void Adopt(IReadOnlyList<VirtualRoute> routes, IReadOnlyList<VirtualRule> rules)
    {
        _ownRoutes.UnionWith(Resolve(routes).OfType<Route>());
        _ownRules.UnionWith(rules.Select(Of));
    }

    /// <summary>Removes those of them that an earlier life of this router left.</summary>
    public void RemoveStale(IReadOnlyList<VirtualRoute> routes, IReadOnlyList<VirtualRule> rules)
    {
        // One of the node's own has another mark.
        foreach (var route in Resolve(routes).OfType<Route>())
            DeleteIfThere(_routes.Delete, route);
        foreach (var rule in rules.Select(Of))
            DeleteIfThere(_rules.Delete, rule);
    }

    /// <summary>Removes the routes and rules of all virtual routers but those that are kept.</summary>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public static void RemoveAll(NetlinkSocket socket, IReadOnlyList<VrrpConfig> kept)
    {
        var (routes, rules) = (new RouteRoutes(socket), new RouteRules(socket));
        var keptRules = kept.SelectMany(config => config.Rules).Select(Of);
        foreach (var route in routes.Dump().Where(route => route.Protocol == VrrpInterface.VirtualProtocol && !Keeps(route)))
            DeleteIfThere(routes.Delete, route);
        foreach (var rule in rules.Dump().Where(rule => rule.Protocol == VrrpInterface.VirtualProtocol).Except(keptRules))
            DeleteIfThere(rules.Delete, rule);

        // The kernel fills in the interface and the metric where they were left out.
        bool Keeps(Route route) => kept.SelectMany(config => config.Routes).Any(own =>
            (own.Destination, own.Gateway, own.Source, own.Table).Equals((route.Destination, route.Gateway, route.Source, route.Table))
            && (own.Metric is null or 0 || own.Metric == route.Metric));
    }

    private string? Add(Route route)
    {
        try
        {
            _routes.Add(route);
        }
        catch (NetlinkException e) when (e.AlreadyExists)
        {
            // One of the node's own must stay, also when this router leaves.
            if (!_ownRoutes.Contains(route))
                return $"route {route.Destination}: this node already has a route with the same prefix and metric; " +
                    "give the floating VIP's route a different metric, such as metric=50";
        }
        catch (NetlinkException e)
        {
            return $"{e.Message}; check the route's gateway and interface";
        }
        _ownRoutes.Add(route);
        return null;
    }

    private string? Add(RoutingRule rule)
    {
        try
        {
            _rules.Add(rule);
        }
        catch (NetlinkException e) when (e.AlreadyExists)
        {
            // An equal one with our mark is ours.
        }
        catch (NetlinkException e)
        {
            return e.Message;
        }
        _ownRules.Add(rule);
        return null;
    }

    // The kernel takes routes away itself, with a link or with their source address.
    private static void DeleteIfThere<T>(Action<T> delete, T item)
    {
        try
        {
            delete(item);
        }
        catch (NetlinkException e) when (e.NotFound)
        {
            // As wanted.
        }
    }

    /// <returns>Null for a route whose interface is missing.</returns>
    private List<Route?> Resolve(IReadOnlyList<VirtualRoute> routes)
    {
        var addresses = routes.Any(route => route is { Interface: null, Gateway: not null }) ? _addresses.Dump() : [];
        return [.. routes.Select(route => Of(route, LinkOf(route, addresses)))];
    }

    // 0: the kernel finds the interface of a gateway that is in none of this one's subnets.
    private int? LinkOf(VirtualRoute route, List<LinkAddress> addresses) => route.Interface is { } name ? _links.Get(name)?.Index
        : route.Gateway is not { IsIPv6LinkLocal: false } gateway || addresses.Exists(address =>
            address.Interface == _link && new IPNetwork(address.Address, address.PrefixLength).Contains(gateway)) ? _link
        : 0;

    private static Route? Of(VirtualRoute route, int? linkIndex) =>
        linkIndex is not { } link ? null : new()
        {
            Destination = route.Destination,
            Gateway = route.Gateway,
            Interface = link,
            Source = route.Source,
            Table = route.Table,
            Metric = route.Metric,
            Protocol = VrrpInterface.VirtualProtocol,
        };

    private static RoutingRule Of(VirtualRule rule) => new()
    {
        Family = rule.Prefix.BaseAddress.AddressFamily,
        Priority = rule.Priority,
        Source = rule.IsSource ? rule.Prefix : null,
        Destination = rule.IsSource ? null : rule.Prefix,
        Table = rule.Table,
        Protocol = VrrpInterface.VirtualProtocol,
    };
}
