namespace OverlayNet.Vip.Balancers;

/// <summary>Which writers serve each service of one network, and so each writer's share of the network.</summary>
internal sealed class NetworkPaths
{
    private readonly Dictionary<VipService, ServicePath> _paths;
    private readonly Dictionary<string, VipNetwork> _shares = [];

    /// <param name="before">Services that are the same objects there keep their paths.</param>
    internal NetworkPaths(VipNetwork network, NetworkPaths? before, Func<VipService, ServicePath> choose)
    {
        Network = network;
        _paths = new(network.Services.Count, ReferenceEqualityComparer.Instance);
        // Without a VIP there is only what is published.
        foreach (var service in network.Services.Where(service => service.Addresses.Count > 0))
            _paths[service] = before?._paths.GetValueOrDefault(service) ?? choose(service);
    }

    internal VipNetwork Network { get; }

    internal IEnumerable<ServicePath> Paths => _paths.Values;

    internal VipNetwork ShareOf(string writer) => _shares.TryGetValue(writer, out var share) ? share : _shares[writer] = Network with
    {
        Services = [.. Network.Services.Where(service => _paths.GetValueOrDefault(service)?.Balancers.Contains(writer) == true)],
    };
}
