namespace OverlayNet.Vip.Balancers;

/// <summary>Which writers serve each service of one network, and so each writer's share of the network.</summary>
internal sealed class NetworkPaths
{
    // In the order of the network's services. Null: without a VIP there is only what is published.
    private readonly ServicePath?[] _paths;
    private readonly Dictionary<string, VipNetwork> _shares = [];

    /// <param name="before">A service that is the same object at the same place there keeps its path.</param>
    internal NetworkPaths(VipNetwork network, NetworkPaths? before, Func<VipService, ServicePath> choose)
    {
        Network = network;
        // Writers get an ingress-only network without services, so that they clear what it had while this node ran containers there.
        _paths = [.. network.Services.Select((service, place) =>
            network.IngressOnly ? null
            : place < before?._paths.Length && before.Network is { IngressOnly: false, Services: var known }
                && ReferenceEquals(known[place], service) ? before._paths[place]
            : service.Addresses.Count > 0 ? choose(service) : null)];
    }

    internal VipNetwork Network { get; }

    internal IEnumerable<ServicePath> Paths => _paths.OfType<ServicePath>();

    /// <summary>IPVS replies directly to its client, which the host is not. So the host's connections always need nftables.</summary>
    internal VipNetwork IngressShare =>
        field ??= Network with { HostServices = Network.HostAccess ? ShareOf(BalancerNames.Nft).OtherServices : [] };

    internal VipNetwork ShareOf(string writer)
    {
        if (_shares.TryGetValue(writer, out var share))
            return share;
        List<VipService> own = [], others = [];
        for (var place = 0; place < _paths.Length; place++)
            (_paths[place]?.Balancers.Contains(writer) == true ? own : others).Add(Network.Services[place]);
        return _shares[writer] = Network with
        {
            Services = own,
            OtherServices = others,
            ContainerServices = writer == BalancerNames.Nft ? WithoutEbpf() : null,
        };
    }

    /// <summary>
    /// One NAT rule in a container makes the kernel track all its connections, so containers get none for services that eBPF balances.
    /// They need none for addresses outside the subnet either, which only peer clusters use.
    /// </summary>
    private List<VipService>? WithoutEbpf() => Paths.Any(path => path.Balancers is [BalancerNames.Ebpf, ..])
        ? [.. Network.Services.Where((service, place) =>
            _paths[place]?.Balancers is [BalancerNames.Nft] && service.Addresses.Any(Network.IsInSubnet))]
        : null;
}
