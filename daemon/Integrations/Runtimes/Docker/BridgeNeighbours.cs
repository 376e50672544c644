using System.Net;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Derives the names that containers have on Docker's own networks, and the aliases of links. Pure.</summary>
internal static class BridgeNeighbours
{
    /// <summary>Docker resolves no names on this network.</summary>
    private const string DefaultBridge = "bridge";

    /// <summary>The ID of a network that exists on one host. Swarm's IDs are shorter.</summary>
    private const int LocalIdLength = 64;

    /// <param name="isOverlay">Whether the Docker network with this ID is an overlay network.</param>
    public static List<DnsNeighbour> Of(IEnumerable<DockerContainer> containers, Func<string, bool> isOverlay) =>
    [
        .. (from container in containers
            where container.State?.Running == true
            from network in container.NetworkSettings?.Networks ?? []
            where network.Key != DefaultBridge && AddressesOf(network.Value).Count > 0
            group (container.Name, network.Value) by (Name: network.Key, Id: network.Value.NetworkID))
                .SelectMany(members => OfNetwork(members, members.Key.Name, members.Key.Id, isOverlay(members.Key.Id))),
    ];

    private static IEnumerable<DnsNeighbour> OfNetwork(IEnumerable<(string Name, DockerContainerEndpoint Endpoint)> members,
        string network, string id, bool isOverlay)
    {
        var named = (from member in members
                     from name in NamesOf(member.Name, member.Endpoint)
                     select new DnsNeighbour(name, AddressesOf(member.Endpoint))).ToList();
        var links = from member in members
                    from link in member.Endpoint.Links ?? []
                    let parts = link.Split(':')
                    from target in named
                    where target.Name == parts[0].TrimStart('/')
                    select target with { Name = parts[^1].Split('/')[^1], OnlyFor = AddressesOf(member.Endpoint)[0] };
        // The cluster knows the other names on an overlay network.
        if (isOverlay)
            return links.Where(link => !named.Exists(one => one.Name == link.Name));
        return
        [
            .. named, .. named.Select(one => one with { Name = $"{one.Name}.{network}" }), .. links,
            .. named.Take(id.Length == LocalIdLength ? 0 : 1).Select(one => one with { Name = DnsNeighbour.Unlisted }),
        ];
    }

    private static IEnumerable<string> NamesOf(string container, DockerContainerEndpoint endpoint) =>
        (endpoint.Aliases ?? []).Union(endpoint.DNSNames ?? []).Union([container.TrimStart('/')]);

    private static List<IPAddress> AddressesOf(DockerContainerEndpoint endpoint) =>
    [
        .. new[] { endpoint.IPAddress, endpoint.GlobalIPv6Address }
            .Select(text => IPAddress.TryParse(text, out var address) ? address : null).OfType<IPAddress>(),
    ];
}
