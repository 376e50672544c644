namespace OverlayNet.Contracts;

/// <summary>
/// What is left of an object on a kernel without IPv6 (<c>ipv6.disable=1</c>). The registry still assigns IPv6 addresses there, so that
/// the node can boot with IPv6 again.
/// </summary>
public static class IPv4Only
{
    /// <summary>Among <see cref="Node.Features"/>. It names a lack, because earlier releases report nothing and need IPv6.</summary>
    public const string Feature = "no-ipv6";

    public static bool LacksIPv6(this Node node) => node.Features.Contains(Feature);

    public static Network WithoutIPv6(this Network network) =>
        network.Subnet6 is null ? network : network with { Subnet6 = null, Gateway6 = null, HasIPv6Elsewhere = true };

    public static Service WithoutIPv6(this Service service) => service with { Vip6 = null };

    public static Endpoint WithoutIPv6(this Endpoint endpoint) => endpoint with { Address6 = null };

    /// <summary>The registry without the IPv6 addresses that a node can neither have nor reach.</summary>
    public static RegistrySnapshot UsableBy(this RegistrySnapshot snapshot, string nodeId)
    {
        var lacking = snapshot.Nodes.Where(LacksIPv6).Select(node => node.Id).ToHashSet();
        var isOwn = lacking.Contains(nodeId);
        var networks = snapshot.Networks.Where(network => network.Subnet4 is not null).ToDictionary(network => network.Id);
        return lacking.Count == 0 ? snapshot : snapshot with
        {
            Networks = isOwn ? [.. networks.Values.Select(WithoutIPv6)] : snapshot.Networks,
            Services = isOwn
                ? [.. snapshot.Services.Where(service => networks.ContainsKey(service.NetworkId)).Select(WithoutIPv6)]
                : snapshot.Services,
            Endpoints = isOwn
                ? [.. snapshot.Endpoints.Where(endpoint => endpoint.Address4 is not null).Select(WithoutIPv6)]
                : [.. snapshot.Endpoints.Select(one => one.Address4 is not null && lacking.Contains(one.NodeId) ? one.WithoutIPv6() : one)],
        };
    }
}
