using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Finds the backends that see a node's address, although their service asks for the client's.</summary>
internal static class ClientAddressChecks
{
    public static IEnumerable<Diagnosed> Run(CheckupInput input) =>
        from backends in ServiceBackends.OfAll(input.Node.Snapshot)
        let service = backends.Service
        where service.KeepClientAddress && ProtocolsOf(service, input.Node.Snapshot).Any()
        from limit in ClientAddresses.NotKept(backends, input.Node.Snapshot.Nodes).Concat(Misrouted(input, backends))
        select DoctorChecks.ServiceClientAddress.Diagnose(service.Name,
            $"service {service.Name} cannot always keep the client's address; {limit.Where}", null, limit.Remedy);

    /// <summary>Of its published ports and floating VIP ports.</summary>
    private static IEnumerable<PortProtocol> ProtocolsOf(Service service, RegistrySnapshot snapshot) =>
        service.Ports.Where(port => port.Published > 0).Select(port => port.Protocol)
            .Concat(snapshot.Vips.SelectMany(vip => vip.PortsByService()[service.Id]).Select(port => port.Protocol));

    /// <summary>A UDP server usually answers from the address of its default route, so the node masquerades its clients.</summary>
    private static IEnumerable<(string Where, string Remedy)> Misrouted(CheckupInput input, ServiceBackends backends) =>
        from view in input.Networks
        where view.Network.Id == backends.Service.NetworkId && ProtocolsOf(backends.Service, input.Node.Snapshot).Contains(PortProtocol.Udp)
        from local in view.Local
        where local.Reading is not null && backends.All.Any(backend => backend.Endpoint.Id == local.Endpoint.Id)
        where view.Network.Subnets().Any(subnet => local.Reading!.RouteTo(NamespaceSocket.AnyLike(subnet.BaseAddress))?.Gateway
            is not { } gateway || !subnet.Contains(gateway))
        select ($"{local.Endpoint.Name} sees a node's address for UDP, because its default route is not on network {view.Network.Name}",
            $"connect the container only to {view.Network.Name} and to internal networks");
}
