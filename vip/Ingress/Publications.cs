using OverlayNet.Kernel;

namespace OverlayNet.Vip.Ingress;

/// <summary>Ports of a service that clients outside the network reach: published on the nodes, or on a floating VIP.</summary>
internal sealed record Publication(VipService Service, VipPort Port, bool IsFloating)
{
    /// <summary>The first of its ports on the uplink; 0: there was no room.</summary>
    internal ushort Inside { get; init; }

    internal bool UsesOnlyLocalBackends => Port.PublishHostOnly || Port.PublishLocalOnly;

    internal bool PrefersLocalBackends => IsFloating && Service.PublishesLocally;
}

/// <summary>Lists what a network publishes on this node, and gives each port its number on the uplink. Pure.</summary>
internal static class Publications
{
    internal static bool Any(VipNetwork network) => network.Services.Any(service =>
        (service.Fronts.Count > 0 || service.Ports.Any(port => port.Published > 0)) && Of(service).Any());

    internal static List<Publication> Of(VipNetwork network)
    {
        var groups = network.Services.SelectMany(Of).OrderBy(one => one.IsFloating).ThenBy(one => one.Port.On is not null)
            .GroupBy(one => (one.Service.Id, one.Port.Protocol, one.Port.Published, one.Port.Target, one.Port.Count,
                one.UsesOnlyLocalBackends, one.PrefersLocalBackends))
            .ToList();
        return groups.Count == 0 ? [] : [.. groups.Zip(UplinkPorts.Assign(groups.ConvertAll(same => same.First().Port)))
            .SelectMany(same => same.First, (same, one) => one with { Inside = same.Second })];
    }

    /// <summary>In mode host, only where the service has a backend.</summary>
    private static IEnumerable<Publication> Of(VipService service) => service.Ports
        .Where(port => port.Published > 0 && (!port.PublishHostOnly || service.RealServers.Any(server => server.Local)))
        .Select(port => new Publication(service, port, IsFloating: false))
        .Concat(service.Fronts.Select(front => new Publication(service, new VipPort(front.Protocol, front.Port, front.Target, front.Port)
        {
            Count = front.Count,
            On = NetworkPrefix.Only(front.Address),
        }, IsFloating: true)));
}
