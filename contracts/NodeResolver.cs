using System.Net;

namespace OverlayNet.Contracts;

/// <summary>The DNS resolver that every node runs.</summary>
public static class NodeResolver
{
    /// <summary>Where the host's resolvers listen: ours, and the stubs of systemd-resolved. Published ports leave them alone.</summary>
    /// <param name="configured">The node's setting dns.addresses.</param>
    public static IReadOnlyList<IPEndPoint> Reserved(IEnumerable<IPAddress> configured) =>
    [
        .. configured.Union(DefaultAddresses).Union([IPAddress.Parse("127.0.0.53"), IPAddress.Parse("127.0.0.54")])
            .Select(address => new IPEndPoint(address, 53)),
    ];

    /// <summary>The default of the setting <c>dns.addresses</c>.</summary>
    public static IReadOnlyList<IPAddress> DefaultAddresses { get; } =
        [IPAddress.Parse("169.254.53.53"), IPAddress.Parse("fd6f:7665:726c:53::53")];

    /// <summary>Where a network's containers reach it, unless that setting says otherwise.</summary>
    public static HashSet<IPAddress> AddressesIn(Network network) =>
        [.. new[] { network.Gateway4, network.Gateway6 }.OfType<IPAddress>(), .. DefaultAddresses];
}
