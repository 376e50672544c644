using System.Net;
using OverlayNet.Kernel;

namespace OverlayNet.Contracts;

/// <summary>Which addresses outside a network are <c>internet</c>, which are <c>host</c>, and which are neither. Pure.</summary>
public sealed class OutsideAddresses(IEnumerable<Node> nodes, IEnumerable<FloatingVip> vips, IEnumerable<Network> networks)
{
    /// <summary>Private, shared, link-local, loopback, multicast and reserved ranges. ::/8 includes NAT64's prefix.</summary>
    private static readonly IPNetwork[] NotInternet = Array.ConvertAll(
    [
        "0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24", "192.168.0.0/16",
        "198.18.0.0/15", "224.0.0.0/3", "::/8", "fc00::/7", "fe80::/10", "ff00::/8",
    ], text => IPNetwork.Parse(text));

    private static readonly IPNetwork[] Everything = [new(IPAddress.Any, 0), new(IPAddress.IPv6Any, 0)];

    /// <summary>Including any of the cluster's own addresses that are public.</summary>
    public static IReadOnlyList<IPNetwork> Internet { get; } = [.. Everything.SelectMany(all => NetworkPrefix.Subtract(all, NotInternet))];

    /// <summary>The nodes' addresses, the floating VIPs and the networks' subnets.</summary>
    public IEnumerable<IPNetwork> Cluster => Hosts.Select(NetworkPrefix.Only).Concat(networks.SelectMany(network => network.Subnets()));

    private HashSet<IPAddress> Hosts => field ??=
    [
        .. nodes.SelectMany(node => new[] { node.Address, node.HostAddress }),
        .. vips.SelectMany(vip => vip.AllAddresses).Select(text => IPAddress.Parse(text.Split('/')[0])),
    ];

    private List<IPNetwork> Private => field ??= [.. NotInternet, .. networks.SelectMany(network => network.Subnets())];

    /// <summary>An address is in the class of the longest of these that contains it.</summary>
    public IEnumerable<IPNetwork> Boundaries => Everything.Concat(Private).Concat(Hosts.Select(NetworkPrefix.Only));

    /// <returns><c>internet</c>, <c>host</c> or null.</returns>
    public string? ClassOf(IPNetwork range) =>
        range == NetworkPrefix.Only(range.BaseAddress) && Hosts.Contains(range.BaseAddress) ? PolicyNames.Host
        : Private.Exists(other => Contains(other, range)) ? null
        : PolicyNames.Internet;

    /// <summary>As in <see cref="PolicyFlow.To"/>.</summary>
    public string[] NamesOf(IPAddress address) =>
        ClassOf(NetworkPrefix.Only(address)) is { } name ? [$"{address}", name] : [$"{address}"];

    public static bool Contains(IPNetwork outer, IPNetwork inner) =>
        outer.PrefixLength <= inner.PrefixLength && outer.Contains(inner.BaseAddress);
}
